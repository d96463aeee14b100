package vaultserver_test

import _ "signet/devstack/testenv"
