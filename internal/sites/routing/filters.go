package routing

import "time"

// Filters change a request and its response.
type Filters struct {
	RequestHeaders  HeaderChanges
	ResponseHeaders HeaderChanges
	Redirect        *Redirect
	RewriteHost     string
	RewritePath     *PathRewrite
	Mirrors         []Mirror
	CORS            *CORS
}

// HeaderChanges are applied in the order Remove, Set, Add. Changes of Content-Length and hop-by-hop headers are ignored.
type HeaderChanges struct {
	Remove   []string
	Set, Add []Header
}

// Header is a name and a literal value.
type Header struct {
	Name, Value string
}

// RewriteType says which part of a path is replaced.
type RewriteType int

// The kinds of rewrites.
const (
	ReplaceFullPath RewriteType = iota
	ReplacePrefix               // the part that Match.Path matched
	ReplaceTemplate             // the whole path, as a Template; "?" begins a query, and a final "?" drops the request's query
)

// PathRewrite changes a path and keeps the query.
type PathRewrite struct {
	Type  RewriteType
	Value string
}

// Redirect answers with a Location. Empty parts are taken from the request.
type Redirect struct {
	Status   int      // zero is 302
	URL      Template // the whole location; if set, the fields below are not used
	Scheme   string
	Hostname string
	Port     uint16 // zero is the usual port of Scheme if that is set, and else the listener's port
	Path     *PathRewrite
}

// Mirror sends a copy of requests to a backend, and ignores the responses. Bodies above 64 KiB are not mirrored.
type Mirror struct {
	Backend  Backend
	Fraction float64 // of the requests: 1 is all
}

// CORS answers preflight requests and adds headers to other responses. Every list may hold "*".
type CORS struct {
	AllowOrigins     []string // also as "https://*.example.com"
	AllowMethods     []string
	AllowHeaders     []string
	ExposeHeaders    []string
	AllowCredentials bool
	MaxAge           time.Duration
}

// BasicAuth requires a name and a password.
type BasicAuth struct {
	Realm string
	Users string // the key of an htpasswd file; while the file is missing, the response is 503
}

// ExternalAuth asks another server before it forwards a request. A 2xx status lets the request through. If the server is a
// Backend, its 3xx and 4xx responses are passed to the client unchanged. If it is a URL, the client gets only the status
// 401 or 403. Any other result becomes a 500.
//
// The server gets X-Original-URL, X-Original-Method and the X-Forwarded headers.
type ExternalAuth struct {
	// URL is requested with Method. If Backend is set too, its endpoints are dialed instead of the URL's host.
	URL    Template
	Method string // "" is GET
	// Backend without URL gets the request's method and host, and PathPrefix followed by the request's path.
	Backend    *Backend
	PathPrefix string

	RequestHeaders  []string     // sent besides Authorization; "*" is all
	ResponseHeaders []string     // copied from the response into the request; a client cannot send these itself
	MaxBodyBytes    int          // if set, the body is sent too, and a larger body gets 413
	SignIn          Template     // where a client goes after 401; SignInParameter with the request's URL is added if it is missing
	SignInParameter string       // "" is "rd"
	Edits           []HeaderEdit // of the request to the server
}

// ErrorPages replaces responses with a backend's pages. The backend gets "GET /" with the headers X-Code, X-Format,
// X-Original-URI, X-Namespace, X-Ingress-Name, X-Service-Name and X-Service-Port. The status stays.
type ErrorPages struct {
	Codes   []int
	Backend Backend
}
