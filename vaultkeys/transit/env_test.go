package transit

import _ "signet/testutil/testenv"
