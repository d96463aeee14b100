package secretid_test

import _ "signet/testutil/testenv"
