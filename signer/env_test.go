package signer_test

import _ "signet/testutil/testenv"
