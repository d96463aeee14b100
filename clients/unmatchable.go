package clients

// This file finds valid rules that their issuer's tokens cannot match. They get warnings instead of
// errors, because Signet can only infer which product an issuer is.

import (
	"fmt"
	"slices"
	"strings"
)

// unmatchableCheck is a [clientCheck] that predicts [claimSet.objection] and the rule for
// addresses.
func unmatchableCheck(c *Client, warn warnFunc) {
	for n, rule := range c.assertions {
		if hasBareRef(rule.claims) && rule.isForGitLab() {
			warn(fmt.Sprintf("assertions[%d]", n), "matches no token of GitLab, whose ref does not tell a branch from a tag", refTypeRemedy)
		}
	}

	for n, rule := range c.users {
		// A rule that lists the flag shows that the tenant was configured to send it.
		listsFlag := slices.Contains(rule.token.claims, claim{"email_verified", "true"})
		if rule.needsEmailFlag() && !listsFlag && isEntraID(rule.token.issuer) {
			warn(fmt.Sprintf("users[%d]", n), "matches no token of Entra ID, which does not send "+needsVerifiedEmail,
				"use oid instead of email; in `subject`, that changes the users' sub and logs them out")
		}
	}
}

// isForGitLab reports whether the issuer's name or URL, or one of the rule's claims, is GitLab's.
func (t tokenRule) isForGitLab() bool {
	isGitLabs := func(c claim) bool {
		return slices.Contains([]string{"project_id", "project_path", "namespace_id", "namespace_path"}, c.name)
	}
	return strings.Contains(strings.ToLower(t.name+" "+t.issuer.URL), "gitlab") || slices.ContainsFunc(t.claims, isGitLabs)
}

// entraHosts has the hosts of Entra ID's issuers in each of its clouds.
var entraHosts = []string{
	"login.microsoftonline.com", "sts.windows.net",
	"login.microsoftonline.us",
	"login.partner.microsoftonline.cn", "sts.chinacloudapi.cn",
}

func isEntraID(issuer Issuer) bool {
	host, _, _ := strings.Cut(strings.ToLower(issuer.Key()), "/")
	return slices.Contains(entraHosts, host) || strings.HasSuffix(host, ".ciamlogin.com") // an external tenant
}
