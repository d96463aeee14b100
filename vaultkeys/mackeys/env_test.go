package mackeys_test

import _ "signet/testutil/testenv"
