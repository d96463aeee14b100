package floor

import _ "signet/testutil/testenv"
