package main

import (
	"archive/zip"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing/fstest"
	"time"

	"github.com/holt-project/holt/e2e/harness"
)

func main() {
	harness.Main("formats", func(ctx context.Context) error {
		if len(os.Args) != 3 {
			return errors.New("usage: formats BINARY ARCHIVE")
		}
		programs, err := harness.FindPrograms()
		if err != nil {
			return err
		}
		if programs.Holt, err = filepath.Abs(os.Args[1]); err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(ctx, 15*time.Minute)
		defer cancel()
		r := recording{programs, fstest.MapFS{}}
		if err := runSteps(ctx, r.server, r.agent, r.app, r.shop); err != nil {
			return err
		}
		return r.write(os.Args[2])
	})
}

// recording collects the files of one archive. They get no owners and no times.
type recording struct {
	programs harness.Programs
	files    fstest.MapFS
}

func (r recording) add(name string, data []byte) {
	r.files[name] = &fstest.MapFile{Data: data, Mode: 0o600}
}

func (r recording) addJSON(name string, value any) error {
	data, err := json.MarshalIndent(value, "", " ")
	r.add(name, data)
	return err
}

// addMatches copies what matches the patterns in dir to the folder to. A matching folder is copied without its content.
func (r recording) addMatches(to, dir string, patterns ...string) error {
	from := os.DirFS(dir)
	for _, pattern := range patterns {
		names, err := fs.Glob(from, pattern)
		if err != nil || len(names) == 0 {
			return errors.Join(errors.New("the release has written no "+pattern), err)
		}
		for _, name := range names {
			if info, err := fs.Stat(from, name); err == nil && info.IsDir() {
				r.files[path.Join(to, name)] = &fstest.MapFile{Mode: fs.ModeDir | 0o700}
				continue
			}
			data, err := fs.ReadFile(from, name)
			if err != nil {
				return err
			}
			r.add(path.Join(to, name), data)
		}
	}
	return nil
}

func (r recording) write(file string) error {
	// A server's reserve is random bytes that only hold disk space, and the server creates it again.
	maps.DeleteFunc(r.files, func(name string, _ *fstest.MapFile) bool { return strings.Contains(name, "/raft/reserve/") })
	var data bytes.Buffer
	archive := zip.NewWriter(&data)
	if err := errors.Join(archive.AddFS(r.files), archive.Close()); err != nil {
		return err
	}
	return os.WriteFile(file, data.Bytes(), 0o644)
}

// manifest is the path of a file of this package, from the root of the repository.
func manifest(name string) string { return filepath.Join("e2e", "formats", "testdata", name) }
