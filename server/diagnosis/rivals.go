package diagnosis

import (
	"regexp"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi/whyapi"
)

// rivalName matches the object that has won a host, a path, a port or an address. Controllers name it in their messages.
var rivalName = regexp.MustCompile(`\b(Ingress|Gateway|Service|(?:HTTP|GRPC|TLS)Route) ([a-z0-9-]+)/([a-z0-9.-]*[a-z0-9])`)

// hideRivals removes the names of objects in other namespaces that the caller may not get.
func (x *Examiner) hideRivals(d *whyapi.Diagnosis) {
	if x.May == nil {
		return
	}
	hide := func(text string) string {
		parts := rivalName.FindStringSubmatch(text)
		kind, _ := whyapi.KindNamed(parts[1])
		if parts[2] == d.Namespace || x.May("get", fsm.Key{Resource: kind.Resource, Namespace: parts[2], Name: parts[3]}) {
			return text
		}
		return parts[1] + " of another namespace"
	}
	for i := range d.Findings {
		f := &d.Findings[i]
		f.Cause = rivalName.ReplaceAllStringFunc(f.Cause, hide)
		f.Next = rivalName.ReplaceAllStringFunc(f.Next, hide)
	}
}
