//go:build linux

package cli

import (
	"github.com/spf13/cobra"

	"github.com/holt-project/holt/server/auth/oidc"
)

// addOIDC adds kube-apiserver's flags for OpenID Connect.
func addOIDC(cmd *cobra.Command, o *oidc.Options) {
	f := cmd.Flags()
	f.StringVar(&o.ConfigFile, "authentication-config", "",
		"file with an AuthenticationConfiguration, as an alternative to the --oidc flags; changes apply without a restart")
	f.StringVar(&o.IssuerURL, "oidc-issuer-url", "", "HTTPS URL of the OpenID Connect issuer whose ID tokens are accepted")
	f.StringVar(&o.ClientID, "oidc-client-id", "", "audience that ID tokens must have")
	f.StringVar(&o.CAFile, "oidc-ca-file", "",
		"file with the CA that signed the issuer's HTTPS certificate (default: this machine's CAs)")
	f.StringVar(&o.UsernameClaim, "oidc-username-claim", "", "claim that contains the user name (default: sub)")
	f.StringVar(&o.UsernamePrefix, "oidc-username-prefix", "",
		"prefix to add to user names, or \"-\" for none (default: the issuer's URL followed by \"#\", unless the user name claim is \"email\")")
	f.StringVar(&o.GroupsClaim, "oidc-groups-claim", "", "claim that contains the user's groups")
	f.StringVar(&o.GroupsPrefix, "oidc-groups-prefix", "", "prefix to add to the group names in the ID token")
	f.StringToStringVar(&o.RequiredClaims, "oidc-required-claim", nil, "`claim=value` that ID tokens must have; can be repeated")
	f.StringSliceVar(&o.SigningAlgorithms, "oidc-signing-algs", nil, "signature algorithms to accept (default: RS256)")
}
