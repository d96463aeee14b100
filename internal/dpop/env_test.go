package dpop_test

import _ "signet/testutil/testenv"
