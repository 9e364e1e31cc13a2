package compose

import (
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/sirupsen/logrus"
)

// logger guards the global logger of logrus, to which compose-go writes its warnings.
var logger sync.Mutex

// catchWarnings turns the warnings of compose-go into notes, until the caller restores the logger.
func (r *report) catchWarnings() (restore func()) {
	logger.Lock()
	l := logrus.StandardLogger()
	out := l.Out
	hooks := l.ReplaceHooks(logrus.LevelHooks{logrus.WarnLevel: {r}})
	l.SetOutput(io.Discard)
	return func() {
		l.SetOutput(out)
		l.ReplaceHooks(hooks)
		logger.Unlock()
	}
}

// Levels implements logrus.Hook.
func (*report) Levels() []logrus.Level { return []logrus.Level{logrus.WarnLevel} }

// Fire notes a variable that is not set. The other warnings are about old spellings, which still work.
func (r *report) Fire(e *logrus.Entry) error {
	name, _, ok := strings.Cut(strings.TrimPrefix(e.Message, `The "`), `" variable is not set`)
	if !ok || r.muted {
		return nil
	}
	if f := r.envFile; f != nil { // the name may be a part of a password
		r.noteAt(position{f.path, f.lineOfVariable(name)}, "a $ refers to a variable that is not set: to keep the $, put the value in single quotes")
		return nil
	}
	r.noteAboutAt(r.locateUnsetVariable(name), risky, name, unsetVariableNote)
	return nil
}

// locateVariable returns a line that refers to a variable, or else the main file.
func (r *report) locateVariable(name string) position {
	if f := r.envFile; f != nil {
		return position{f.path, f.lineOfVariable(name)}
	}
	at := position{file: r.main}
	for _, path := range sorted(r.files) {
		if line := r.files[path].lineOfVariable(name); line > 0 {
			at = position{path, line}
		}
	}
	return at
}

// locateUnsetVariable is like locateVariable, but prefers a line that gives no default.
func (r *report) locateUnsetVariable(name string) position {
	quoted := regexp.QuoteMeta(strings.ToValidUTF8(name, ""))
	for _, path := range slices.Backward(sorted(r.files)) {
		if line := r.files[path].lineOf(`\$(` + quoted + `\b|\{` + quoted + `\})`); line > 0 {
			return position{path, line}
		}
	}
	return r.locateVariable(name)
}

const unsetVariableNote = "variables that are not set count as empty: %s; set them in .env, or write $$ for a literal $"

// dropUnsetNote removes the note that a variable is treated as empty, if an error from compose-go says that the variable
// is required. Both are reported when the files use the variable as ${NAME:?} in one place and as ${NAME} in another.
func (r *report) dropUnsetNote(errorText string) {
	_, rest, _ := strings.Cut(errorText, "required variable ")
	name, _, _ := strings.Cut(rest, " ")
	r.notes = slices.DeleteFunc(r.notes, func(n note) bool { return n.text == unsetVariableNote && n.subject == name })
}

func (s *source) lineOfVariable(name string) int {
	return s.lineOf(`\$\{?` + regexp.QuoteMeta(strings.ToValidUTF8(name, "")) + `\b`)
}

// lineOf returns the first line that matches a pattern and is not a comment, or 0.
func (s *source) lineOf(pattern string) int {
	found := regexp.MustCompile(`(?m)^[ \t]*[^#\s].*` + pattern).FindStringIndex(s.text)
	if found == nil {
		return 0
	}
	return 1 + strings.Count(s.text[:found[0]], "\n")
}

// cutLine splits a parser's message at "line N: ". The line is 0 if the message names no line.
func cutLine(text string) (line int, rest string) {
	found := regexp.MustCompile(`line (\d+): (.*)`).FindStringSubmatch(text)
	if found == nil {
		return 0, text
	}
	// The pattern matches only digits, so Atoi can fail only by overflowing.
	line, _ = strconv.Atoi(found[1])
	return line, found[2]
}
