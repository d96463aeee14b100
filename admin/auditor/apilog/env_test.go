package apilog_test

import _ "signet/testutil/testenv"
