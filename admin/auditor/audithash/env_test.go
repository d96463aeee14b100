package audithash_test

import _ "signet/testutil/testenv"
