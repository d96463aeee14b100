package stack

import _ "signet/devstack/testenv"
