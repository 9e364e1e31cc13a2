package manifests

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
	"k8s.io/apimachinery/pkg/util/yaml"

	"github.com/holt-project/holt/internal/yamlfile"
)

// Read returns the objects of the paths as JSON. The path "-" is stdin. limit bounds the bytes of all files together.
func Read(paths []string, recursive bool, stdin io.Reader, limit int64) ([]json.RawMessage, error) {
	r := &reader{recursive: recursive, stdin: stdin, left: limit}
	documents, err := r.all(paths)
	if err == nil && len(documents) == 0 {
		return nil, errors.New("no objects were found: -f takes a manifest, a directory with .yaml, .yml or .json files, or - for the standard input")
	}
	return contents(documents), err
}

// ReadTree is like Read for one file or directory, with the directories in it. It skips names that begin with a dot, and
// may find no object.
func ReadTree(path string, limit int64) ([]json.RawMessage, error) {
	documents, err := Documents([]string{path}, limit)
	return contents(documents), err
}

// Document is an object with the name of its file.
type Document struct {
	File string
	JSON json.RawMessage
}

// Documents is like ReadTree for several paths, and keeps the names of the files.
func Documents(paths []string, limit int64) ([]Document, error) {
	r := &reader{recursive: true, noHidden: true, stdin: strings.NewReader(""), left: limit}
	return r.all(paths)
}

func contents(documents []Document) (objects []json.RawMessage) {
	for _, d := range documents {
		objects = append(objects, d.JSON)
	}
	return objects
}

type reader struct {
	recursive bool
	noHidden  bool
	stdin     io.Reader
	left      int64
	objects   []Document
}

func (r *reader) all(paths []string) ([]Document, error) {
	for _, path := range paths {
		if err := r.path(path); err != nil {
			return nil, err
		}
	}
	return r.objects, nil
}

func (r *reader) path(path string) error {
	if path == "-" {
		return r.file("the standard input", r.stdin)
	}
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	// If Stat fails, treat the path as a file, and let the read report any problem.
	if info, err := f.Stat(); err != nil || !info.IsDir() {
		return r.file(path, f)
	}
	entries, err := os.ReadDir(path)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if r.noHidden && strings.HasPrefix(e.Name(), ".") {
			continue
		}
		manifest := !e.IsDir() && slices.Contains([]string{".yaml", ".yml", ".json"}, filepath.Ext(e.Name()))
		descend := e.IsDir() && r.recursive
		if !manifest && !descend {
			continue
		}
		if err := r.path(filepath.Join(path, e.Name())); err != nil {
			return err
		}
	}
	return nil
}

func (r *reader) file(name string, in io.Reader) error {
	data, err := io.ReadAll(io.LimitReader(transform.NewReader(in, unicode.BOMOverride(transform.Nop)), r.left+1))
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	r.left -= int64(len(data))
	if r.left < 0 {
		return fmt.Errorf("%s: the manifests are too large: pass fewer files", name)
	}
	if bytes.Contains(data, []byte("\r---")) {
		return fmt.Errorf("%s: its lines end with CR alone, so kubectl reads only its first document: save it with LF or CRLF", name)
	}
	documents := yaml.NewYAMLOrJSONDecoder(bytes.NewReader(data), 4096)
	for n := 1; ; n++ {
		var raw json.RawMessage
		err = documents.Decode(&raw)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			err = r.add(name, raw)
		}
		if err != nil {
			return fmt.Errorf("%s, document %d: %w", name, n, yamlfile.Explain(err))
		}
	}
}

func (r *reader) add(file string, raw json.RawMessage) error {
	if len(raw) == 0 || string(raw) == "null" {
		return nil
	}
	var head struct {
		APIVersion, Kind string
		Items            json.RawMessage
	}
	if json.Unmarshal(raw, &head) != nil || head.APIVersion == "" || head.Kind == "" {
		return errors.New("a manifest needs an apiVersion and a kind")
	}
	if head.Items == nil || !strings.HasSuffix(head.Kind, "List") {
		r.objects = append(r.objects, Document{file, raw})
		return nil
	}
	var items []json.RawMessage
	if err := json.Unmarshal(head.Items, &items); err != nil {
		return err
	}
	for _, item := range items {
		if err := r.add(file, item); err != nil {
			return err
		}
	}
	return nil
}
