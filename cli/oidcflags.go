//go:build linux

package cli

import (
	"github.com/spf13/cobra"

	"github.com/holt-project/holt/server/auth/oidc"
)

// addOIDC adds kube-apiserver's flags for OpenID Connect.
func addOIDC(cmd *cobra.Command, o *oidc.Options) {
	f := cmd.Flags()
	f.StringVar(&o.ConfigFile, "authentication-config", "", "file with an AuthenticationConfiguration, in place of the --oidc flags; changes need no restart")
	f.StringVar(&o.IssuerURL, "oidc-issuer-url", "", "https URL of an OpenID Connect issuer whose ID tokens are accepted")
	f.StringVar(&o.ClientID, "oidc-client-id", "", "audience that ID tokens must have")
	f.StringVar(&o.CAFile, "oidc-ca-file", "", "file with the CA of the issuer's HTTPS certificate (default: the machine's CAs)")
	f.StringVar(&o.UsernameClaim, "oidc-username-claim", "", "claim with the user's name (default: sub)")
	f.StringVar(&o.UsernamePrefix, "oidc-username-prefix", "", "prefix of user names, - for no prefix (default: the issuer's URL and #, unless the claim is email)")
	f.StringVar(&o.GroupsClaim, "oidc-groups-claim", "", "claim with the user's groups")
	f.StringVar(&o.GroupsPrefix, "oidc-groups-prefix", "", "prefix of group names from the ID token")
	f.StringToStringVar(&o.RequiredClaims, "oidc-required-claim", nil, "`claim=value` that ID tokens must have; may be repeated")
	f.StringSliceVar(&o.SigningAlgorithms, "oidc-signing-algs", nil, "accepted signature algorithms (default: RS256)")
}
