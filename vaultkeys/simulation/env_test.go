package simulation

import _ "signet/testutil/testenv"
