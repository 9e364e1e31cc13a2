package compose

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/holt-project/holt/internal/holtapi"
)

// urgency sorts the notes.
type urgency int

const (
	// risky differences can lose data or break the app.
	risky urgency = iota
	informative
	harmless
)

// note is one difference from Docker. Notes with the same text are printed as one.
type note struct {
	position
	urgency urgency
	title   string // the key, if there is one
	text    string
	// subject, unless empty, replaces the %s in the text. The subjects of notes with the same text are joined into a list.
	subject string
}

// note records a difference from Docker for the user to read. It does not make Load fail.
func (k key) note(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	k.r.notes = append(k.r.notes, note{position: k.find().position, urgency: informative, title: k.title(), text: text})
}

// noteIgnored records that a key has no effect.
func (k key) noteIgnored(reason string) {
	k.r.notes = append(k.r.notes, note{position: k.find().position, urgency: harmless, title: k.title(), text: "ignored: " + reason})
}

// noteAbout is like note for a difference that may have many subjects, such as directories.
func (k key) noteAbout(u urgency, subject, text string) {
	k.r.noteAboutAt(k.find().position, u, subject, text)
}

func (r *report) noteAboutAt(at position, u urgency, subject, text string) {
	r.notes = append(r.notes, note{position: at, urgency: u, text: text, subject: fmt.Sprintf("%.200s", subject)})
}

func (r *report) noteAt(at position, format string, args ...any) {
	r.notes = append(r.notes, note{position: at, urgency: informative, text: fmt.Sprintf(format, args...)})
}

// mergedNotes returns one line for each text, the most urgent first.
func (r *report) mergedNotes() (lines []string) {
	slices.SortFunc(r.notes, func(a, b note) int {
		return cmp.Or(cmp.Compare(a.urgency, b.urgency), cmp.Compare(a.file, b.file), cmp.Compare(a.line, b.line),
			cmp.Compare(a.text, b.text), cmp.Compare(a.title, b.title), cmp.Compare(a.subject, b.subject))
	})
	var texts []string
	byText := map[string][]note{}
	for _, n := range r.notes {
		if byText[n.text] == nil {
			texts = append(texts, n.text)
		}
		byText[n.text] = append(byText[n.text], n)
	}
	for _, text := range texts {
		lines = append(lines, holtapi.Printable(r.merge(byText[text])))
	}
	return lines
}

func (r *report) merge(alike []note) string {
	first := alike[0]
	var subjects, places []string
	seen := map[string]bool{}
	for _, n := range alike {
		if !seen[n.subject] {
			seen[n.subject] = true
			subjects = append(subjects, n.subject)
		}
		places = append(places, r.place(n.position))
	}
	places = slices.Compact(places)
	if first.subject != "" {
		return places[0] + ": " + fmt.Sprintf(first.text, strings.Join(subjects, ", "))
	}
	line := fmt.Sprintf("%s: %.1000s", places[0], strings.TrimPrefix(first.title+": "+first.text, ": "))
	if len(places) > 1 {
		line += " (also " + strings.Join(places[1:], ", ") + ")"
	}
	return line
}

// notesAsErrors turns the notes into errors.
func (r *report) notesAsErrors() {
	for _, n := range r.notes {
		text := n.text
		if n.subject != "" {
			text = fmt.Sprintf(text, n.subject)
		}
		r.rejectAt(n.position, "%s", text)
	}
}
