package compose

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"strings"

	"github.com/compose-spec/compose-go/v2/dotenv"
	"github.com/compose-spec/compose-go/v2/template"
	"github.com/compose-spec/compose-go/v2/types"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
	corev1 "k8s.io/api/core/v1"
)

// maxBytes is the capacity of a Secret. It also bounds each file that is read.
const maxBytes = corev1.MaxSecretSize

var errTooLarge = errors.New("its size is more than 1 MiB")

// readFile reads a regular file. The error does not repeat the path.
func readFile(path string) ([]byte, error) {
	// If Stat fails, Open reports the cause.
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return nil, errors.New("it is not a regular file")
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, errors.Unwrap(err)
	}
	defer f.Close()
	// A file that is too large is reported as such, even if the read also failed.
	data, err := io.ReadAll(io.LimitReader(f, maxBytes+1))
	if len(data) > maxBytes {
		return nil, errTooLarge
	}
	return data, err
}

// readText returns a file in UTF-8 with Unix line ends.
func readText(path string) (string, error) {
	data, err := readFile(path)
	if err != nil {
		return "", err
	}
	text, _, err := transform.String(unicode.BOMOverride(transform.Nop), string(data))
	if err != nil || strings.Contains(text, "\x00") {
		return "", errors.New("it must be UTF-8 text, or UTF-16 text with a byte order mark")
	}
	return strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text), nil
}

// unreadable records that a file cannot be read, which makes Load fail. The caller may continue.
func (r *report) unreadable(from position, path string, err error) {
	r.rejectAt(from, "cannot read %s: %v: correct the path or the file", r.relative(path), err)
}

// readVariables adds a file of NAME=VALUE lines to variables. from is the line that names the file. It ignores a missing
// optional file. Any other problem is recorded in r, and makes Load fail. It returns the file's text.
func (r *report) readVariables(from position, file types.EnvFile, variables types.Mapping) string {
	if !bool(file.Required) && isMissing(file.Path) { // there is nothing to ask about, even outside the project
		return ""
	}
	if file.Path == os.DevNull || !r.mayRead(from, file.Path) {
		return ""
	}
	text, err := readText(file.Path)
	switch {
	case errors.Is(err, fs.ErrNotExist) && !bool(file.Required):
	case err != nil:
		r.unreadable(from, file.Path, err)
	case file.Format == "raw":
		r.parseRaw(text, variables)
	case file.Format != "":
		r.rejectAt(from, "the format %q is unknown: use \"raw\", or remove the key", file.Format)
	default:
		r.parseDotEnv(&source{path: file.Path, text: text}, variables)
	}
	return text
}

// parseDotEnv adds the variables of a file. An error is recorded in r and makes Load fail, so a partial result is harmless.
func (r *report) parseDotEnv(file *source, variables types.Mapping) {
	r.envFile = file
	defer func() { r.envFile = nil }()
	err := dotenv.ParseWithFormat(strings.NewReader(file.text), "", variables, r.watch(firstOf(r.env, variables)), "")
	if err != nil {
		r.invalidDotEnv(file, err)
	}
}

// firstOf returns a function that looks a variable up in outer, and then in inner.
func firstOf(outer, inner types.Mapping) template.Mapping {
	return func(name string) (string, bool) {
		if value, isSet := outer.Resolve(name); isSet {
			return value, true
		}
		return inner.Resolve(name)
	}
}

func (r *report) invalidDotEnv(file *source, err error) {
	if missing, ok := errors.AsType[*template.MissingRequiredError](err); ok {
		r.rejectAt(position{file.path, file.lineOfVariable(missing.Variable)}, "%v: set the variable", missing)
	} else { // its text may show a password
		r.rejectAt(position{file.path, invalidLine(file.text)},
			"the line is not valid: write NAME=VALUE, close each quote, and use single quotes around values that contain $")
	}
}

// invalidLine finds the first entry that does not parse. For an unclosed quote, the parser reports the end of the file instead.
func invalidLine(text string) int {
	const maxLines = 200 // of one value
	lines := strings.SplitAfter(text, "\n")
	first := 0
	for end := 1; end <= min(len(lines), first+maxLines); end++ {
		if _, err := dotenv.UnmarshalWithLookup(strings.Join(lines[first:end], ""), func(string) (string, bool) { return "set", true }); err == nil {
			first = end
		}
	}
	return first + 1
}

// parseRaw reads the format of docker run --env-file, which has no quotes and no interpolation.
func (r *report) parseRaw(text string, variables types.Mapping) {
	for line := range strings.SplitSeq(text, "\n") {
		name, value, ok := strings.Cut(strings.TrimLeft(line, " \t"), "=")
		if !ok {
			r.useVariable(name)
			value, ok = r.env[name]
		}
		if ok && name != "" && name[0] != '#' {
			variables[name] = value
		}
	}
}
