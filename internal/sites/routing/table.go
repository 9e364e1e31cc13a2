package routing

import (
	"net/netip"
	"time"
)

// Table is everything that a node serves.
type Table struct {
	Listeners []Listener
}

// Protocol is what clients speak to a listener.
type Protocol string

// The three protocols on TLS may share a port. Beside HTTP listeners, the first listener of the port decides.
const (
	HTTP           Protocol = "HTTP"           // HTTP/1.1, and HTTP/2 with prior knowledge
	HTTPS          Protocol = "HTTPS"          // HTTP/1.1 and HTTP/2 through TLS
	TLSPassthrough Protocol = "TLSPassthrough" // the backend gets the encrypted stream
	TLSTerminate   Protocol = "TLSTerminate"   // the backend gets the decrypted stream
)

// Listener serves the hosts of one name on one port.
//
// A connection sees the listeners of its local address and port, or else the port's listeners without an address. Among
// these, the most specific Hostname gets the request, and the other listeners are not tried. With TLS the server name
// selects the listener, and a request whose Host belongs to another listener gets 421.
//
// Listeners of the same address, port, name and protocol are merged in their order. A later listener with another
// protocol, or with a ClientAuth that the first one lacks, is not served.
type Listener struct {
	Address  netip.Addr // the zero value is every address
	Port     uint16
	Protocol Protocol
	Hostname string // "example.com", "*.example.com" for any depth of labels, or "" for all names
	// Certificates are the keys of Secrets. They serve the hosts that have no usable certificate of their own. The first
	// one that fits the client is sent, or else the first one that exists, or else a self-signed one.
	Certificates []string
	ClientAuth   *ClientAuth
	Hosts        []Host
}

// ClientAuth asks clients for a certificate.
type ClientAuth struct {
	CAs      string // PEM; without a valid certificate in it, every client is rejected
	Optional bool   // also serve clients without a valid certificate
	// MaxChainLength, if set, limits the certificates from the client's own up to the trusted one, counting both.
	MaxChainLength int
}

// Host holds the rules of one name.
//
// A request tries the hosts of its exact name, then wildcards from the longest to the shortest, then the name "". Hosts
// of the same name are tried in their order. The first rule that matches wins; without one the response is 404.
type Host struct {
	Name         string   // in lower case, with the forms of Listener.Hostname
	SingleLabel  bool     // the wildcard stands for exactly one label, as in an Ingress
	Final        bool     // less specific names are not tried, as in an Ingress
	Certificates []string // "namespace/name" keys, chosen like a listener's
	// SpareCertificates are sent only if they fit the client, and only for the host that serves its requests.
	SpareCertificates []string
	// Rules are tried in their order, so the translator sorts them by precedence. A TLS listener uses only Source and
	// Backends of the first rule. The proxy compiles a pointer once, however many hosts and successive tables hold it.
	Rules []*Rule
}

// Rule says what happens to the requests that it matches. A rule with an invalid regular expression matches nothing. A
// rule with another invalid setting, such as a line break in a header, answers 500.
//
// The order is: Guards, the steps of Snippets, source ranges, RedirectToHTTPS, CORS preflight, Limits, body limit,
// authentication, Status, the other filters.
type Rule struct {
	Source Source
	Match  Match
	// Guards hold access rules that a request must meet in addition to those of this rule. The proxy compiles a pointer once.
	Guards []*Guard
	// Status, if set, is the status of the response. Clients of gRPC get the corresponding gRPC status.
	Status  int
	Filters Filters
	// Snippets begin with the outermost block. The proxy compiles a pointer once.
	Snippets []*Snippet
	// Backends share the requests by weight. Without a backend of positive weight or a redirect, the response is 500.
	Backends []Backend

	AllowSources    []netip.Prefix // if not empty, other clients get 403
	DenySources     []netip.Prefix
	RedirectToHTTPS bool // a request without TLS gets 308 to port 443
	// RedirectIfCertified does the same if one of the host's SpareCertificates is valid for the request's host.
	RedirectIfCertified bool
	MaxBodyBytes        int64 // a larger body gets 413
	// BufferBodyBytes is the size up to which a body of unknown length is read first, and reaches HTTP/1.1 with a length.
	BufferBodyBytes int64
	BasicAuth       *BasicAuth
	ExternalAuth    *ExternalAuth
	SatisfyAny      bool // clients of AllowSources need no authentication, and other clients need only authentication
	Limits          *Limits
	HashBy          Template // requests with the same result go to the same endpoint, on all nodes
	Timeouts        Timeouts
	Retry           *Retry
	Sticky          *Sticky
	ErrorPages      *ErrorPages
	Compress        bool // gzip for text
	NoAccessLog     bool
}

// Guard selects access rules by a request's path, independently of its route. The first rule that matches is applied up to and
// including its Status. If it sends no response, the request goes on to its route.
//
// A rule without a Status is skipped for the routes of its own Source, because they make the same checks.
type Guard struct {
	Rules []*Rule // they have no Guards themselves
}

// Source names the object of a rule, for metrics and logs.
type Source struct {
	Kind, Namespace, Name string
}

// PathType says how a path is compared.
type PathType int

// The kinds of path matches.
const (
	PathPrefix       PathType = iota // by whole segments; a trailing slash is ignored
	PathExact                        // the whole path
	PathStringPrefix                 // by characters
	PathRegex                        // RE2; the translator adds anchors and flags
	PathLoosePrefix                  // by characters in any case, where a dot matches any byte; this saves a regular expression
)

// Match holds if all its parts hold. The zero value matches every request.
type Match struct {
	PathType PathType
	// Path is compared with the request's decoded path, after dot segments are resolved and slashes are merged.
	// The proxy decodes Path too, unless it is a regular expression.
	Path    string
	Except  string // RE2; a PathRegex leaves out the paths that this matches
	Method  string
	Headers []ValueMatch
	Query   []ValueMatch
	Cookies []ValueMatch
}

// ValueMatch requires a header, query parameter or cookie with a value.
type ValueMatch struct {
	Name, Value string
	Regex       bool // Value is RE2; the translator adds anchors
}

// Limits restrict the requests of one client to all rules of a Source, counted per node. Requests over a limit get 503.
type Limits struct {
	PerSecond, PerMinute int // requests
	BurstFactor          int // the size of a burst, as a multiple of the rate
	InFlight             int
	Exempt               []netip.Prefix
}

// Timeouts end a request with 504.
type Timeouts struct {
	Request        time.Duration // the whole request, with its retries
	BackendRequest time.Duration // one attempt, to the end of its response
	Connect        time.Duration // one connection to an endpoint; zero is 5 seconds
	Read           time.Duration // silence of a backend that has the whole request; also silence of a WebSocket
	Send           time.Duration // one write to a backend of HTTP/1.1; zero is 60 seconds
}

// Retry repeats requests of every method after an error or a listed status, if the body has at most 64 KiB.
//
// Without a Retry, the proxy still skips endpoints that it cannot reach, and retries idempotent requests that got no
// response.
type Retry struct {
	Attempts int // after the first one
	Codes    []int
	Backoff  time.Duration
}

// Sticky sends a client to the same endpoint while that endpoint exists. All nodes understand the same values.
type Sticky struct {
	Name     string        // of the cookie or header
	Header   bool          // use a header instead of a cookie
	Lifetime time.Duration // after which a session ends
	MaxAge   time.Duration // of the cookie; zero makes a session cookie
	Path     string        // of the cookie; "" is "/"
	Domain   string
	SameSite string // "", "Lax", "Strict" or "None"
	Secure   bool   // also without TLS
	// SpareOldBrowsers omits SameSite=None for the browsers that would reject such a cookie.
	SpareOldBrowsers bool
}
