package loadgen

import _ "signet/testutil/testenv"
