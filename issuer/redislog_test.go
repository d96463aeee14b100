package issuer_test

import _ "signet/testutil/redistest" // silences go-redis while a test keeps Redis down
