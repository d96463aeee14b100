package netfault_test

import _ "signet/testutil/testenv"
