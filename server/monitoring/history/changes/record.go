package changes

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/plaintext"
)

const (
	maxRecord = 16 << 10
	// maxText bounds each text of a record, in bytes. maxDiff leaves room for all texts.
	maxText = 400
	maxDiff = maxRecord - 10*maxText
)

// typeSet has one bit for each of allTypes. The bits are in the files, so new types go last.
type typeSet uint16

var allTypes = []holtapi.ChangeType{holtapi.ChangeCreated, holtapi.ChangeEdited, holtapi.ChangeDeleted, holtapi.ChangeRollout, holtapi.ChangeScaled,
	holtapi.ChangeRestart, holtapi.ChangeUnhealthy, holtapi.ChangeHealthy, holtapi.ChangePod, holtapi.ChangeEvent}

// The classes of types. Each class has its own files and budget, so that a flood of Events cannot push out a rollout.
var (
	writes   = setOf(holtapi.ChangeCreated, holtapi.ChangeEdited, holtapi.ChangeDeleted, holtapi.ChangeRollout, holtapi.ChangeScaled)
	failures = setOf(holtapi.ChangeRestart, holtapi.ChangeUnhealthy, holtapi.ChangeHealthy)
	routine  = setOf(holtapi.ChangePod, holtapi.ChangeEvent)
)

func setOf(types ...holtapi.ChangeType) (set typeSet) {
	for _, t := range types {
		if i := slices.Index(allTypes, t); i >= 0 {
			set |= 1 << i
		}
	}
	return set
}

func (s typeSet) has(t holtapi.ChangeType) bool { return s&setOf(t) != 0 }

func classOf(t holtapi.ChangeType) typeSet {
	switch {
	case writes.has(t):
		return writes
	case failures.has(t):
		return failures
	}
	return routine
}

// stream is one class of changes in one namespace. The UID tells a recreated namespace from its predecessor.
type stream struct {
	Namespace string  `json:"namespace,omitempty"`
	UID       string  `json:"uid,omitempty"`
	Class     typeSet `json:"class,omitempty"`
}

// record is a stored Change. Its ID and Fields are empty until a query returns it.
type record struct {
	holtapi.Change
	revision uint64
	// part tells the records of one revision and type apart.
	part string
	// diff is the JSON of the fields.
	diff string
}

func (r *record) texts() [11]*string {
	return [...]*string{(*string)(&r.Type), &r.part, (*string)(&r.Severity), &r.Resource, &r.Kind, &r.Namespace, &r.Name,
		&r.App, &r.Node, &r.Author, &r.Summary}
}

// line encodes the record as columns between tabs. A query parses such a line without an allocation.
func (r *record) line() string {
	b := strconv.AppendInt(make([]byte, 0, 512), r.Time.UnixMicro(), 36)
	b = strconv.AppendUint(append(b, '\t'), r.revision, 36)
	for _, text := range r.texts() {
		b = append(append(b, '\t'), clip(holtapi.Printable(*text), maxText)...)
	}
	b = append(append(b, '\t'), r.diff...)
	if r.User != "" { // the last column is optional
		b = append(append(b, '\t'), clip(holtapi.Printable(r.User), maxText)...)
	}
	return string(append(b, '\n'))
}

func clip(text string, limit int) string { return plaintext.Clip(text, limit, "…") }

// parse reads a line, and shares its memory. The encryption has authenticated the line. Further columns are ignored.
func (r *record) parse(line string) {
	line = strings.TrimSuffix(line, "\n")
	next := func() (column string) {
		column, line, _ = strings.Cut(line, "\t")
		return column
	}
	// The numbers always parse, because this package wrote the line.
	micros, _ := strconv.ParseInt(next(), 36, 64)
	r.Time = time.UnixMicro(micros).UTC()
	r.revision, _ = strconv.ParseUint(next(), 36, 64)
	for _, text := range r.texts() {
		*text = next()
	}
	r.diff = next()
	r.User = next()
}

func (r *record) id() string {
	return strings.TrimSuffix(fmt.Sprintf("%d-%s-%s", r.revision, r.Type, r.part), "-")
}

// isBy reports whether the user made the change. After an impersonation, both users count.
func (r *record) isBy(user string) bool {
	sender, actingAs := holtapi.SplitUser(r.User)
	return user == r.User || user == sender || user == actingAs
}

// guard returns the resource that a user must be allowed to read in order to see the record.
func (r *record) guard() string {
	if r.Type == holtapi.ChangeEvent {
		return events
	}
	return r.Resource
}

func newestFirst(a, b *record) int {
	return cmp.Or(b.Time.Compare(a.Time), cmp.Compare(b.revision, a.revision), cmp.Compare(b.Type, a.Type), cmp.Compare(a.part, b.part))
}

// encodeFields fits the fields into maxDiff. It shortens long values first, and then leaves out the last fields.
func encodeFields(fields []holtapi.ChangedField) string {
	if whole, _ := json.Marshal(fields); len(whole) <= maxDiff { // the values were decoded from JSON
		return string(whole)
	}
	const reserve = 64 // for the note on further fields
	var kept []holtapi.ChangedField
	size := reserve
	for i, f := range fields {
		f, _ = f.Shortened(max(100, maxDiff/16/len(fields))) // JSON takes up to six bytes for one
		f.Path = clip(f.Path, maxText)
		size += len(holtapi.ValueText(f)) + 1
		if size > maxDiff {
			kept = append(kept, holtapi.ChangedField{Path: "…", To: fmt.Sprintf("%d more fields", len(fields)-i)})
			break
		}
		kept = append(kept, f)
	}
	return holtapi.ValueText(kept)
}
