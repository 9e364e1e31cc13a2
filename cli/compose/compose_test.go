package compose

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/compose-spec/compose-go/v2/schema"
	"github.com/google/go-cmp/cmp"
	"golang.org/x/text/encoding/unicode"
)

// projects returns the archives of testdata. Each has a file "want" for expect, unless it is refused.
func projects(t testing.TB) map[string]string {
	entries, err := os.ReadDir("testdata")
	must(t, err)
	all := map[string]string{}
	for _, e := range entries {
		if name, ok := strings.CutSuffix(e.Name(), ".txtar"); ok {
			all[name] = contentOf(t, filepath.Join("testdata", e.Name()))
		}
	}
	return all
}

func contentOf(t testing.TB, name string) string {
	data, err := os.ReadFile(name)
	must(t, err)
	return string(data)
}

// marked returns the messages that an archive expects by comments such as "# note: TEXT" and "# refusal: TEXT".
func marked(archive, mark string) (want []string) {
	name := "compose.yaml"
	number := 0
	for line := range strings.SplitSeq(archive, "\n") {
		number++
		if strings.HasPrefix(line, "-- ") {
			name = strings.Fields(line)[1]
			number = 0
		}
		for _, text := range strings.Split(line, " # "+mark+": ")[1:] {
			want = append(want, fmt.Sprintf("%s:%d: ...%s", name, number, text))
		}
	}
	return want
}

func expectMessages(t *testing.T, got, want []string) {
	t.Helper()
	if len(got) != len(want) {
		t.Errorf("got %d messages, want %d", len(got), len(want))
	}
	expect(t, strings.Join(got, "\n"), strings.Join(append(want, "! hunter2", "! \x1b"), "\n"))
}

// oneForEachPlace repeats each note for the further places that it lists.
func oneForEachPlace(notes []string) (all []string) {
	for _, line := range notes {
		line, others, _ := strings.Cut(line, " (also ")
		all = append(all, line)
		_, text, _ := strings.Cut(line, ": ")
		for place := range strings.FieldsSeq(others) {
			all = append(all, strings.TrimRight(place, ",)")+": "+text)
		}
	}
	return all
}

func expectRefusals(t *testing.T, dir string, want ...string) {
	t.Helper()
	_, err := Load(t.Context(), Options{Dir: dir, Allow: allowAll})
	if err == nil {
		t.Fatalf("the project is accepted, want %q", want)
	}
	expectMessages(t, strings.Split(err.Error(), "\n"), want)
}

func TestProjects(t *testing.T) {
	t.Setenv("HOME", t.TempDir())
	for name, archive := range projects(t) {
		t.Run(name, func(t *testing.T) {
			dir := shop(t, archive)
			if want := marked(archive, "refusal"); want != nil {
				expectRefusals(t, dir, want...)
				return
			}
			p := load(t, Options{Dir: dir})
			got := objects(t, p)
			expect(t, got+compact(t, p.Builds), contentOf(t, filepath.Join(dir, "want")))
			expectMessages(t, oneForEachPlace(p.Notes), marked(archive, "note"))
			for range 3 {
				again := load(t, Options{Dir: shop(t, archive)})
				if diff := cmp.Diff(got, objects(t, again)) + cmp.Diff(p.Notes, again.Notes); diff != "" {
					t.Fatalf("another folder gives another result:\n%s", diff)
				}
			}
		})
	}
}

func TestMistakes(t *testing.T) {
	for _, rest := range []string{
		"\tuser: x",
		"    image: y # refusal: already defined",
		"    ports: 80 # refusal: services.a.ports must be a list: begin each item",
		"    command: {a: b} # refusal: services.a.command must be a string or a list",
		"    environment: [{A: b}] # refusal: an item of services.a.environment must be a string: write NAME=VALUE",
		"    deploy: {replicas: two} # refusal: services.a.deploy.replicas must be a whole number, not \"two\"",
		"    cpus: many # refusal: services.a.cpus must be a number, not \"many\"",
		"    privileged: maybe # refusal: services.a.privileged must be true or false",
		"    stop_grace_period: 10 # refusal: services.a.stop_grace_period must be a duration: add a unit",
		"  a b: {image: x} # refusal: \"a b\" is not a valid name",
		"volumes: [a] # refusal: volumes must be a mapping",
		"    user: ${WHO:?say who} # refusal: say who...set it",
		"    user: ${WHO}${WHO:?say who} # refusal: say who...set it",
		"    user: ${WHOM}${WHO:?say who} # refusal: say who # refusal: count as empty: WHOM",
		"    user: hunter2${ # refusal: write $$",
		"    mem_limit: much # refusal: services.a.mem_limit must be a size, not \"much\": write",
		"    healthcheck:\n      interval: soon # refusal: services.a.healthcheck.interval must be a duration, not \"soon\": write",
		"    command: echo 'open # refusal: services.a.command has a quote that is not closed",
		"    extends: {file: lost.yaml, service: a} # refusal: cannot read lost.yaml",
		"include: [oci://example.test/a] # refusal: does not read remote",
		"-- compose.override.yaml --\nservices: # refusal: empty services",
		"    env_file: old.env # refusal: not in UTF-8\n-- old.env --\nA=gr\xfcn",
		"    environment: {HOLT_ARG_ARGS_0: x} # refusal: rename the variable",
		"    annotations: {volumes.holt.dev/backup-command: 'dump ${PW}'} # refusal: cannot use a variable\n-- .env --\nPW=hunter2",
		"name: kube-system # refusal: another name",
		"-- .env --\nA=1\nB=\"hunter2 # refusal: close each quote",
		"-- .env --\nA=1\nB=${C:?} # refusal: required variable C",
	} {
		t.Run("", func(t *testing.T) {
			archive := "services:\n  a:\n    image: x\n" + rest
			want := marked(archive, "refusal")
			if want == nil {
				want = []string{"compose.yaml:...instead of tabs"}
			}
			expectRefusals(t, shop(t, archive), want...)
		})
	}
}

func TestAVolumeNameOfOneLetterIsExplained(t *testing.T) {
	dir := shop(t, "services: {web: {image: x, volumes: ['v:/data']}}\nvolumes: {v: {}}")
	expectRefusals(t, dir, "if v is a volume, give it a longer name")
}

func TestEndlessInput(t *testing.T) {
	for text, want := range map[string]string{
		"x-a: &a {<<: *a}":                             "contains itself",
		"include: [compose.yaml]":                      "include cycle",
		"services: {a: {extends: b}, b: {extends: a}}": "Circular reference",
		"include: [.]":                                 "not a regular file",
		strings.Repeat("#", 1<<20):                     "more than 1 MiB",
	} {
		expectRefusals(t, shop(t, text), "compose.yaml..."+want)
	}
}

func TestEveryKeyIsDecided(t *testing.T) {
	byKey := rulesByKey()
	page := contentOf(t, "../../docs/reference/compose-keys.md")
	tested := fmt.Sprint(projects(t))
	for _, path := range schema.AttributePaths() {
		decided := byKey[path].verdict != undecided || path.Last() == "*"
		for above := path.Parent(); above != ""; above = above.Parent() {
			decided = decided || byKey[above].verdict > translated
		}
		switch {
		case !decided:
			t.Errorf("%s has no rule", path)
		case byKey[path].verdict == translated && !regexp.MustCompile(`\b`+path.Last()+`:\s`).MatchString(tested):
			t.Errorf("%s counts as translated, but no project of testdata has it", path)
		case path.Parent() == inService && !strings.Contains(page, "`"+path.Last()+"`"):
			t.Errorf("the manual lacks %s", path)
		}
	}
	for path := range byKey {
		if !slices.Contains(schema.AttributePaths(), path) {
			t.Errorf("the schema has no key %s", path)
		}
	}
}

func TestExampleOfTheManual(t *testing.T) {
	example := strings.TrimPrefix(strings.Split(contentOf(t, "../../docs/workloads/compose.md"), "```")[1], "yaml")
	p := load(t, Options{Dir: shop(t, example+"-- Dockerfile --"), Env: []string{"DB_PASSWORD=hunter2"}})
	expectMessages(t, p.Notes, nil)
	expect(t, objects(t, p), "0 Ingress web\n1 Deployment db\n2 Deployment web\n! hunter2")
	if _, err := p.Stages(nil); err == nil {
		t.Error("Stages accepts a build without an image")
	}
}

func TestFilesAsPeopleSaveThem(t *testing.T) {
	archive := projects(t)["environment"]
	want := load(t, Options{Dir: shop(t, archive)})
	for name, encode := range map[string]func(string) (string, error){
		"UTF-8":     unicode.UTF8.NewEncoder().String,
		"BOM":       unicode.UTF8BOM.NewEncoder().String,
		"UTF-16 LE": unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String,
		"UTF-16 BE": unicode.UTF16(unicode.BigEndian, unicode.UseBOM).NewEncoder().String,
	} {
		dir := shop(t, archive)
		for _, file := range []string{"compose.yaml", "compose.override.yaml", "base.yaml", ".env", "web.env", "raw.env"} {
			text, err := encode(strings.ReplaceAll(contentOf(t, filepath.Join(dir, file)), "\n", "\r\n"))
			must(t, err)
			must(t, os.Remove(filepath.Join(dir, file)))
			save(t, dir, strings.Replace(file, "compose", "docker-compose", 1), text)
		}
		if diff := cmp.Diff(objects(t, want), objects(t, load(t, Options{Dir: dir}))); diff != "" || !Found(dir) {
			t.Errorf("%s with CRLF and the old names:\n%s", name, diff)
		}
	}
}

func TestOptions(t *testing.T) {
	dir := shop(t, `services: {a: {image: "a:$V"}, b: {image: b, profiles: [more]}}
-- .env --
V=1
-- live.env --
V=2
-- sub/live.yaml --
services: {a: {scale: 3}}`)
	for want, o := range map[string]Options{
		"image:a:1\n! Deployment b": {},
		"image:a:2":                 {EnvFiles: []string{"live.env"}},
		"image:a:3\nDeployment b":   {Env: []string{"V=3", "COMPOSE_PROFILES=more"}},
		"Deployment b":              {Profiles: []string{"more"}},
		"Namespace my-shop":         {Name: "my_shop"},
		"replicas:3":                {Files: []string{"compose.yaml", "sub/live.yaml"}},
		"replicas:3\nimage:a:1":     {Env: []string{"COMPOSE_FILE=compose.yaml,sub/live.yaml", "COMPOSE_PATH_SEPARATOR=,"}},
	} {
		o.Dir = dir
		expect(t, objects(t, load(t, o)), want)
	}
	expectRefusals(t, filepath.Join(dir, "sub"), "has no compose.yaml")
}

func TestChangedContentGetsNewNames(t *testing.T) {
	const archive = `services:
  db: {image: x, secrets: [pw]}
  follower: {image: x, depends_on: {db: {condition: service_started, restart: true}}}
  web: {image: x, volumes: ["./conf:/conf:ro"], depends_on: [db]}
  task: {image: x, deploy: {mode: replicated-job}, env_file: vars}
secrets: {pw: {file: pw}}
-- pw --
-- conf --
-- vars --
A=1`
	render := func(changed string) string {
		dir := shop(t, archive)
		save(t, dir, changed, "A=2")
		p := load(t, Options{Dir: dir})
		p.Key = fmt.Append(nil, changed == "key")
		return objects(t, p)
	}
	before := render("other")
	for changed, want := range map[string]string{
		"pw":   "new Secret, db, follower",
		"conf": "new Secret, web",
		"vars": "new Secret, new Job",
		"key":  "holt-compose, new Secret, new Secret, new Secret, db, new Job, follower, web",
	} {
		var got []string
		for line := range strings.Lines(render(changed)) {
			if words := strings.Fields(line); !strings.Contains(before, words[2]) {
				got = append(got, "new "+words[1])
			} else if !strings.Contains(before, line) {
				got = append(got, words[2])
			}
		}
		if strings.Join(got, ", ") != want {
			t.Errorf("a change of %s gives %q, want %s", changed, got, want)
		}
	}
}

func TestMountedFolders(t *testing.T) {
	const archive = "services: {a: {image: x, volumes: ['./d:/d:ro']}}\n-- outside --\n-- d/one --\n1"
	dir := shop(t, archive)
	must(t, os.Symlink("one", filepath.Join(dir, "d/link")))
	save(t, dir, "d/binary", "\x00\xff")
	expect(t, objects(t, load(t, Options{Dir: dir})), "0 Secret a-d-...data:{binary:AP8=,link:MQo=,one:MQo=}\n! ConfigMap")
	save(t, dir, "d/binary", strings.Repeat("x", 1<<20-4))
	expect(t, objects(t, load(t, Options{Dir: dir})), "0 Secret a-d-\n! ConfigMap")
	save(t, dir, "d/more", "x")
	expectRefusals(t, dir, "compose.yaml:1: ...more than 1 MiB")

	for _, target := range []string{"../outside", ".", "missing"} {
		dir = shop(t, archive)
		must(t, os.Symlink(target, filepath.Join(dir, "d/link")))
		expectRefusals(t, dir, "does not resolve to a path inside the directory")
	}
}

// FuzzLoad checks that no file crashes the translation, or gets control characters into a message.
func FuzzLoad(f *testing.F) {
	for _, archive := range projects(f) {
		text, _, _ := strings.Cut(archive, "\n-- ")
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		// Without these characters, no path leaves the test's folder.
		text = strings.NewReplacer("/", "", "~", "", `\`, "", "!", "", ".", "").Replace(text)
		dir := t.TempDir()
		save(t, dir, "compose.yaml", text)
		p, err := Load(t.Context(), Options{Dir: dir})
		if err == nil {
			_, err = p.Stages(nil)
		}
		if strings.ContainsAny(fmt.Sprint(err, valueOf(p).Notes), "\x1b\r\x00") {
			t.Errorf("a message has control characters: %q", err)
		}
	})
}
