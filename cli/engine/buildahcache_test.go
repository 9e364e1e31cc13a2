package engine

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/holt-project/holt/internal/testkit"
)

var argumentKey = regexp.MustCompile(`ARG holt_cache_key_[0-9a-f]{16}=1\n`)

func TestMountsFiles(t *testing.T) {
	for instruction, want := range map[string]bool{
		"RUN make":                       false,
		"# RUN --mount=target=/src make": false,
		"RUN --mount=type=cache,target=/c --mount=id=a,type=secret make":  false,
		"RUN --mount=target=/c,\\\ntype=cache make":                       false,
		"RUN --mount=type=bind,target=/src make":                          true,
		"RUN --mount=target=/src make":                                    true,
		"RUN --mount=type=$KIND,target=/src make":                         true,
		"RUN --mount=type=cache,from=stage,target=/c make":                true,
		"RUN --mount=type=ssh \\\r\n --mount=source=go.mod,target=. make": true,
	} {
		if got := mountsFiles("FROM a\n" + instruction + "\n"); got != want {
			t.Errorf("%q: got %t", instruction, got)
		}
	}
}

func TestArgumentKeysStandOnlyBeforeTheArgumentsOfStages(t *testing.T) {
	for _, want := range []string{
		"ARG GLOBAL\nFROM a\nRUN echo ARG\n# ARG COMMENT",
		"\ufeffFROM a\r\nKEY  arg A=1\r\nKEYARG \\\r\n B",
		"FROM a\nRUN echo \\\n\n# a comment\nARG NOT_ONE\nKEYARG A",
		"FROM a\n# a comment \\\nKEYARG A",
	} {
		keyed := addArgumentKeys(strings.ReplaceAll(want, "KEY", ""), nil)
		if got := argumentKey.ReplaceAllString(keyed, "KEY"); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestAnArgumentChangesItsOwnKeyAndTheLaterOnes(t *testing.T) {
	const dockerfile = "ARG GLOBAL=1\nFROM a\nARG GLOBAL\nARG FIRST=1\nARG LAST\n"
	before := argumentKey.FindAllString(addArgumentKeys(dockerfile, nil), -1)
	for name, c := range map[string]struct {
		dockerfile string
		args       map[string]string
		unchanged  int
	}{
		"an unused argument": {dockerfile, map[string]string{"OTHER": "2"}, 3},
		"the last value":     {dockerfile, map[string]string{"LAST": "2"}, 2},
		"an empty value":     {dockerfile, map[string]string{"FIRST": ""}, 1},
		"a default":          {strings.Replace(dockerfile, "FIRST=1", "FIRST=2", 1), nil, 1},
		"a global default":   {strings.Replace(dockerfile, "GLOBAL=1", "GLOBAL=2", 1), nil, 0},
	} {
		after := argumentKey.FindAllString(addArgumentKeys(c.dockerfile, c.args), -1)
		for i := range 3 {
			if same := before[i] == after[i]; same != (i < c.unchanged) {
				t.Errorf("%s: key %d went from %q to %q", name, i, before[i], after[i])
			}
		}
	}
}

func TestADockerfileThatCannotGetKeysIsBuiltWithoutTheCache(t *testing.T) {
	t.Chdir(t.TempDir())
	testkit.Must(t, os.WriteFile("own.dockerignore", nil, 0o600))
	const withArgument = "FROM a\nARG A\n"
	for _, c := range []struct{ path, text, want string }{
		{"Dockerfile", "FROM a\nRUN <<END\nEND", "unchanged"},
		{"Dockerfile", withArgument, "keys"},
		{"", withArgument, "keys"},
		{"own", withArgument, "no cache"},
		{"Dockerfile.in", withArgument, "no cache"},
		{"Dockerfile", withArgument + "RUN <<END\nEND", "no cache"},
		{"Dockerfile", "# escape=`\n" + withArgument, "no cache"},
	} {
		b, reason := guardBuildahCache(Build{Dockerfile: c.path, Text: c.text})
		got := "unchanged"
		if b.Dockerfile == "" && argumentKey.MatchString(b.Text) {
			got = "keys"
		} else if reason != "" && slices.Contains(b.Flags, "--no-cache=true") {
			got = "no cache"
		}
		if got != c.want {
			t.Errorf("%s with %q: got %s, want %s", c.path, c.text, got, c.want)
		}
	}
}

func FuzzAddArgumentKeys(f *testing.F) {
	for dockerfile := range imagesOfDockerfiles {
		f.Add(dockerfile)
	}
	f.Fuzz(func(t *testing.T, dockerfile string) {
		keyed := addArgumentKeys(dockerfile, nil)
		if argumentKey.ReplaceAllString(keyed, "") != argumentKey.ReplaceAllString(dockerfile, "") {
			t.Errorf("%q became %q", dockerfile, keyed)
		}
	})
}
