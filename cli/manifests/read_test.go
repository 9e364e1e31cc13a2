package manifests

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"
)

func TestFoldersListsAndEncodings(t *testing.T) {
	wide, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String("# only a comment\r\n---\r\napiVersion: v1\r\nkind: K1\r\n---\r\n")
	dir := t.TempDir()
	err = errors.Join(err, os.Mkdir(filepath.Join(dir, "sub"), 0o700))
	for name, text := range map[string]string{"a.yaml": wide, "notes.txt": "text", "sub/c.yml": "apiVersion: v1\nkind: K3",
		"b.json": "\ufeff" + `{"apiVersion":"v1","kind":"List","items":[{"apiVersion":"v1","kind":"K2"}]}`} {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	if err != nil {
		t.Fatal(err)
	}
	for recursive, want := range map[bool]string{false: "[K1 K2 K4]", true: "[K1 K2 K3 K4]"} {
		objects, err := Read([]string{dir, "-"}, recursive, strings.NewReader("{apiVersion: v1, kind: K4}"), 1000)
		if got := fmt.Sprint(regexp.MustCompile(`K\d|List`).FindAllString(fmt.Sprintf("%s", objects), -1)); got != want {
			t.Errorf("%s, %v, want %s", got, err, want)
		}
	}
}

func TestBadInput(t *testing.T) {
	for text, want := range map[string]string{"": "no objects", "a: b": "needs an apiVersion", "a: [": "document 1",
		"apiVersion: v1\rkind: A\r---\rapiVersion: v1\rkind: B\r": "CR alone", "a:\n\tb: c": "instead of tabs", strings.Repeat("#", 101): "too large"} {
		if _, err := Read([]string{"-"}, false, strings.NewReader(text), 100); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: %v, want %s", text, err, want)
		}
	}
}
