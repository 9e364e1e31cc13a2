package whyapi

import "strings"

// Split recovers the cause and the next step from the answer of an older server that lacks Path, and so sends only the
// message. For TopicRoutes it splits at the first colon, because the advice may quote text with colons. For other topics it
// splits at the last, because there the cause may.
func (f IngressFinding) Split() (cause, next string) {
	at := strings.LastIndex(f.Message, ": ")
	if f.Topic == TopicRoutes {
		at = strings.Index(f.Message, ": ")
	}
	if at < 0 {
		return f.Message, "correct the Ingress"
	}
	return f.Message[:at], f.Message[at+2:]
}
