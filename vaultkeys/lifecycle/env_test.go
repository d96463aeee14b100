package lifecycle_test

import _ "signet/testutil/testenv"
