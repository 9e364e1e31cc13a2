package compose

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/holt-project/holt/internal/holtapi"
)

// position is a line of a file. Line 0 stands for the whole file.
type position struct {
	file string
	line int
}

type message struct {
	position
	text string
}

// report collects the notes, errors and requests of one attempt to load a project.
type report struct {
	sources
	consent
	muted      bool    // the warnings of compose-go are dropped
	dir        string  // messages name files relative to it
	envFile    *source // the file of variables that is being parsed
	expanded   int     // the bytes that variables have been replaced with
	notes      []note
	rejections []message
}

// rejectAt records an error at a position and returns. See key.reject.
func (r *report) rejectAt(at position, format string, args ...any) {
	r.rejections = append(r.rejections, message{at, fmt.Sprintf(format, args...)})
}

// err returns all recorded errors as one, or nil if there are none.
func (r *report) err() error {
	if len(r.rejections) == 0 {
		return nil
	}
	return errors.New(strings.Join(r.lines(r.rejections), "\n"))
}

// lines formats messages in the order of the files. Control characters are replaced, because a terminal would obey them.
func (r *report) lines(messages []message) (lines []string) {
	slices.SortFunc(messages, func(a, b message) int {
		return cmp.Or(cmp.Compare(a.file, b.file), cmp.Compare(a.line, b.line), cmp.Compare(a.text, b.text))
	})
	for _, m := range slices.Compact(messages) {
		lines = append(lines, holtapi.Printable(fmt.Sprintf("%s: %.1000s", r.place(m.position), m.text)))
	}
	return lines
}

func (r *report) place(at position) string {
	if at.line == 0 {
		return r.relative(at.file)
	}
	return r.relative(at.file) + ":" + strconv.Itoa(at.line)
}

func (r *report) relative(path string) string {
	if short, err := filepath.Rel(r.dir, path); err == nil && len(short) < len(path) {
		return short
	}
	return path
}

// key is a place in the merged files.
type key struct {
	r    *report
	path []step
}

// step is the name of a key, or identifies an item of a list; see itemIDs.
type step struct {
	name   string
	isItem bool
}

func (r *report) top(names ...string) key { return key{r: r}.at(names...) }

func (k key) at(names ...string) key {
	k.path = slices.Clip(k.path)
	for _, name := range names {
		k.path = append(k.path, step{name: name})
	}
	return k
}

func (k key) item(id string) key { return key{k.r, append(slices.Clip(k.path), step{id, true})} }

func (k key) find() match { return k.r.locate(k.path) }

func (k key) title() string {
	var names []string
	for _, s := range k.path {
		if !s.isItem {
			names = append(names, s.name)
		}
	}
	return strings.Join(names, ".")
}

// reject records an error at this key, which makes Load fail and discard the translation. It does not stop the caller.
// Callers usually continue with the invalid value, so that one run reports every problem in the files.
func (k key) reject(format string, args ...any) {
	k.r.rejectAt(k.find().position, "%s: %s", k.title(), fmt.Sprintf(format, args...))
}

// valid reports whether a value passes one of Kubernetes' validation functions, and records an error if it does not.
func (k key) valid(value string, check func(string) []string, advice string) bool {
	ok := len(check(value)) == 0
	if !ok {
		k.reject("%.80q is not valid: %s", value, advice)
	}
	return ok
}
