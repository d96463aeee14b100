package keychange_test

import _ "signet/testutil/testenv"
