package cli

import "signet/vaultkeys/vaultapi"

// SecretIDAdvice names the commands that fix a SecretID. Without --keeper, they would replace the
// issuer's SecretID, and report success. The keeper's logger adds the login field.
var SecretIDAdvice = vaultapi.SecretIDAdvice{
	Replace: "`signet vault secret-id new` (add --keeper if this line's login field is keeper)",
	Unwrap:  "`signet vault secret-id unwrap`, with --keeper for the keeper's",
}
