package diagnosis

import (
	"slices"
	"strings"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/plaintext"
)

func addOnce(list *[]string, text string) {
	text = plaintext.ShortLine(text, holtapi.MaxDiagnosisText)
	if len(*list) < holtapi.MaxDiagnosisEntries && !slices.Contains(*list, text) {
		*list = append(*list, text)
	}
}

// advice is the next step for the messages that contain a phrase. It never begins with "wait", because the findings
// that take their next step from a table do not set ResolvesItself.
type advice struct{ phrase, next string }

// adviceFor returns the next step of the first entry that matches the message. The table must end with an empty phrase,
// which matches everything.
func adviceFor(table []advice, message string) string {
	i := slices.IndexFunc(table, func(a advice) bool { return strings.Contains(message, a.phrase) })
	return table[i].next
}
