package transitparams_test

import _ "signet/testutil/testenv"
