package vaulttest_test

import _ "signet/testutil/testenv"
