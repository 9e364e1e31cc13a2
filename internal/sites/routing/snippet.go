package routing

// Snippet is a block of nginx configuration that edits headers or responds without a backend.
//
// The Steps of a rule's snippets run in their order, before every check of access. The edits of all entered blocks apply,
// the outermost first. Only the innermost block with an Append edit appends, as with nginx's add_header.
type Snippet struct {
	Steps           []Step
	InputHeaders    []HeaderEdit // of the request, before authentication
	RequestHeaders  []HeaderEdit // after authentication
	ResponseHeaders []HeaderEdit
	Rewrites        []AnswerRewrite
}

// Step sends a response or enters a block if its condition holds. The block replaces one that an earlier step entered.
type Step struct {
	If     *Condition // nil always holds
	Answer *Answer
	Then   *Snippet
}

// Condition tests a variable. $uri is the path that Match sees.
type Condition struct {
	Variable string   // without its "$"
	OneOf    []string // if nil, Pattern is used
	Pattern  string   // RE2; its groups replace those of the path
	Not      bool
}

// StatusNoAnswer is nginx's status for closing the connection.
const StatusNoAnswer = 444

// Answer is a fixed response. An error without a Body gets the proxy's usual text.
type Answer struct {
	Status      int
	Location    Template
	KeepQuery   bool // the request's query is appended to Location
	Body        Template
	ContentType string
}

// HeaderEdit replaces a header. Edits of Content-Length and hop-by-hop headers are ignored.
type HeaderEdit struct {
	Name     string   // with a final "*", it removes all headers of a response with that prefix
	Value    Template // an empty result removes the header
	Append   bool     // keep the other values of a response
	Statuses []int    // of the responses to edit; nil is all
}

// AnswerPart is a part of a backend's response.
type AnswerPart int

// The parts that an AnswerRewrite changes.
const (
	RedirectTarget AnswerPart = iota // the beginning of the URL in Location and Refresh
	CookiePath                       // the beginning of the attribute
	CookieDomain                     // the whole attribute, in any case, and with or without a leading dot
)

// AnswerRewrite replaces a text in a backend's response. For each part, the first rewrite that matches counts.
type AnswerRewrite struct {
	Part     AnswerPart
	From, To Template
}
