package yamlfile_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/text/encoding/unicode"
	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/yaml"

	"github.com/holt-project/holt/internal/yamlfile"
)

type login struct {
	Password string            `json:"password"`
	Hosts    []string          `json:"hosts"`
	Labels   map[string]string `json:"labels"`
	Verify   bool              `json:"verify"`
	Port     int32             `json:"port"`
	Other    any               `json:"other"`
}

func TestTextStaysAsItIsTyped(t *testing.T) {
	for text := range strings.FieldsSeq("0123456 yes No on y TRUE 1.10 1e3 0x1F 0o17 1_000 +1 .inf .NaN 2026-01-02 12:30 12345678901234567890123 9007199254740993 0089") {
		var got login
		err := yamlfile.Unmarshal(fmt.Appendf(nil, "password: %s\nhosts:\n- %[1]s\nlabels:\n  %[1]s: %[1]s\nother: %[1]s", text), &got)
		if diff := cmp.Diff(login{Password: text, Hosts: []string{text}, Labels: map[string]string{text: text}, Other: text}, got); err != nil || diff != "" {
			t.Errorf("%s: %v\n%s", text, err, diff)
		}
	}
}

func TestWaysToSaveAFile(t *testing.T) {
	const text = "# a login\npassword: pä\nverify: yes\nport: 443\nother: [true, 7]\n"
	wide, _ := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(text)
	for _, saved := range []string{text, wide, "\ufeff" + text, strings.ReplaceAll(text, "\n", "\r\n"), strings.ReplaceAll(text, "\n", "\r"),
		"---\n" + text + "---\n# end\n", "---\n---\n" + text, "<<: [{port: 443}, {port: 1, password: x}]\nPassword: pä\nverify: 'on'\nother: [true, 7]",
		"{\n\t\"password\": \"p\\u00e4\",\n\t\"verify\": true, \"port\": 443, \"other\": [true, 7]\n}"} {
		var got login
		err := yamlfile.Unmarshal([]byte(saved), &got)
		if diff := cmp.Diff(login{Password: "pä", Verify: true, Port: 443, Other: []any{true, 7.0}}, got); err != nil || diff != "" {
			t.Errorf("%q: %v\n%s", saved, err, diff)
		}
	}
}

func TestMistakesAreNamedWithoutTheValue(t *testing.T) {
	for text, want := range map[string]string{
		"port: 1\nhosts: hunter2":         "line 2: hosts: it must be a list",
		"hosts: [a, {hunter2: b}]":        "line 1: hosts[1]: it must be a string",
		"password: [hunter2]":             "begins with { or [ in quotes",
		"password: !hunter2":              "password: put a value that begins with ! or & in quotes",
		"password: &hunter2":              "password: put a value that begins with ! or & in quotes",
		"password: *hunter2":              "put the value in quotes",
		"port: 1\npassword: @hunter2":     "line 2: indent with spaces instead of tabs, and put a value that begins with @",
		"labels:\n  *: hunter2":           `as in "*"`,
		"labels:\n\ta: hunter2":           "line 2: indent with spaces",
		"password: \"hunter2\\d\"":        "use single quotes",
		"password: hunter2\xe4":           "save it as UTF-8",
		"password:hunter2":                "the file: it must be a mapping, with entries written as key: value",
		"pasword: hunter2":                `unknown field "pasword": the fields here are hosts, labels, other, password, port, verify`,
		"password: a\nPassword: hunter2":  `line 2: the file: the key "Password" already appears on line 1`,
		"verify: hunter2":                 "true or false",
		"port: 4294967296":                "a whole number of at most 32 bits",
		"port: 1\n---\npassword: hunter2": "line 2: a second document",
		"other: &a [*a]":                  "too deep",
		"&a {<<: *a}":                     "too deep",
		"other: [&a " + strings.Repeat("x", 1<<16) + ", &b [" + strings.Repeat("*a,", 99) + "], " + strings.Repeat("*b,", 99) + "]": "too large",
	} {
		err := yamlfile.Unmarshal([]byte(text), &login{})
		if got := fmt.Sprint(err); !strings.Contains(got, want) || strings.Contains(got, "hunter2") {
			t.Errorf("%.80q: %v, want %s", text, err, want)
		}
	}
}

func TestTheFirstDocumentIsReadBesideTheError(t *testing.T) {
	var got login
	if err := yamlfile.Unmarshal([]byte("port: 1\n---\nport: 2"), &got); !errors.Is(err, yamlfile.ErrFurtherDocument) || got.Port != 1 {
		t.Errorf("%+v, %v", got, err)
	}
}

func TestASharedFileMayHaveOtherKeys(t *testing.T) {
	var got login
	if err := yamlfile.UnmarshalShared([]byte("password: a\nnewer: [1]\npassword: 007\n---\npassword: b"), &got); err != nil || got.Password != "007" {
		t.Errorf("%+v, %v", got, err)
	}
}

const pod = `apiVersion: v1
kind: Pod
metadata: {name: a, creationTimestamp: 2026-01-02T03:04:05Z, deletionTimestamp: null}
spec:
  hostNetwork: yes
  terminationGracePeriodSeconds: 1e2
  volumes: [{name: v, downwardAPI: {defaultMode: 0644}}, {name: w, emptyDir: {}}]
  containers:
  - name: a
    image: a:1
    resources: {limits: &r {cpu: 0.5, memory: 128Mi}, requests: *r}
    readinessProbe: {httpGet: {port: 80}}
    livenessProbe: {tcpSocket: {port: http}}
    args:
    - |
      two
      lines
`

func TestAPodMeansWhatItMeansToKubernetes(t *testing.T) {
	var got, want corev1.Pod
	if err := errors.Join(yamlfile.Unmarshal([]byte(pod), &got), yaml.UnmarshalStrict([]byte(pod), &want)); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	err := yamlfile.Unmarshal([]byte(strings.Replace(pod, "128Mi", "128MB", 1)), &got)
	if want := "line 11: spec.containers[0].resources.limits.memory: it must be a quantity"; !strings.HasPrefix(fmt.Sprint(err), want) {
		t.Errorf("%v, want %s", err, want)
	}
}

func FuzzUnmarshal(f *testing.F) {
	f.Add(pod)
	f.Add("&a {<<: [*a], ? [x] : !!binary y}")
	f.Fuzz(func(t *testing.T, text string) {
		for _, into := range []any{&corev1.Pod{}, &map[string]any{}} {
			if err := yamlfile.Unmarshal([]byte(text), into); err != nil && strings.HasPrefix(err.Error(), "json: ") {
				t.Errorf("an error in Go's words: %v", err)
			}
		}
	})
}
