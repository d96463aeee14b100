package tokencheck

import _ "signet/testutil/testenv"
