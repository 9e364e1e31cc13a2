package problem

import "regexp"

// Rival is an object that has won a host, a path, a port or an address from another one. The zero value means no object.
// A rival may be in a namespace that the reader has no access to, so messages must mention it only through String.
type Rival struct{ Kind, Namespace, Name string }

// String returns "Kind namespace/name". This form is stored in conditions and in the nodes' reports, so it must not change.
func (r Rival) String() string { return r.Kind + " " + r.Namespace + "/" + r.Name }

var rivalPattern = regexp.MustCompile(`\b(Ingress|Gateway|Service|(?:HTTP|GRPC|TLS)Route) ([a-z0-9-]+)/([a-z0-9.-]*[a-z0-9])`)

// RivalIn returns the first rival that String has encoded in a stored message, or the zero value if there is none.
func RivalIn(message string) Rival {
	parts := rivalPattern.FindStringSubmatch(message)
	if parts == nil {
		return Rival{}
	}
	return Rival{Kind: parts[1], Namespace: parts[2], Name: parts[3]}
}

// ReplaceRivals replaces each rival that String has encoded in a condition's message. A condition has no field for a rival,
// so the message has to carry it. The words around it do not matter.
func ReplaceRivals(message string, replacement func(Rival) string) string {
	return rivalPattern.ReplaceAllStringFunc(message, func(encoded string) string { return replacement(RivalIn(encoded)) })
}
