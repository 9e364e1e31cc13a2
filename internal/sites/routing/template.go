package routing

import (
	"os"
	"slices"
	"strings"
)

// Template is a text in which variables of nginx are replaced: Variables, those of VariablePrefixes, and the numbered and
// named groups of the regular expression that matched. Other text stays as it is.
type Template string

// AuthHeaderPrefix begins the variables for the headers of the answer that ExternalAuth got.
const AuthHeaderPrefix = "auth_http_"

var (
	// Variables are the names that the proxy knows.
	Variables = []string{"scheme", "pass_access_scheme", "host", "server_name", "http_host", "best_http_host", "server_port", "pass_port",
		"request_uri", "escaped_request_uri", "uri", "args", "query_string", "is_args", "request_method", "req_id", "request_id",
		"remote_addr", "binary_remote_addr", "proxy_add_x_forwarded_for", "remote_user",
		"namespace", "ingress_name", "service_name", "service_port"}
	// VariablePrefixes are followed by the name of a header, a cookie or a query parameter.
	VariablePrefixes = []string{"http_", "cookie_", "arg_", AuthHeaderPrefix}
)

// Unknown returns the first variable that the proxy would not replace, or "". groups are the names of groups.
func (t Template) Unknown(groups map[string]bool) (unknown string) {
	os.Expand(string(t), func(name string) string {
		numbered := len(name) == 1 && '1' <= name[0] && name[0] <= '9'
		prefixed := slices.ContainsFunc(VariablePrefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
		if unknown == "" && !numbered && !prefixed && !groups[name] && !slices.Contains(Variables, name) {
			unknown = "$" + name
		}
		return ""
	})
	return unknown
}
