package main

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"

	ociv1 "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/testkit/ociarchive"
)

const module = "github.com/holt-project/holt"

// These accounts let tests and users refer to a user by name. Without them, only numeric IDs would work.
const (
	passwd = "root:x:0:0:root:/:\nnobody:x:65534:65534:nobody:/:\nnonroot:x:65532:65532:nonroot:/:\n"
	group  = "root:x:0:\nnobody:x:65534:\nnonroot:x:65532:\n"
)

func main() {
	out := flag.String("o", "bin/images", "directory for the archives")
	arch := flag.String("arch", runtime.GOARCH, "architecture of the images: amd64 or arm64")
	flag.Parse()
	if err := build(*out, *arch); err != nil {
		fmt.Fprintln(os.Stderr, "images:", err)
		os.Exit(1)
	}
}

// build writes all archives to the directory out.
func build(out, arch string) (err error) {
	tmp, err := os.MkdirTemp("", "holt-images-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(tmp)) }()
	if err := os.MkdirAll(out, 0o755); err != nil {
		return err
	}
	for _, program := range []string{"whoami", "toolbox"} {
		if err := compile(program, arch, filepath.Join(tmp, program)); err != nil {
			return err
		}
	}
	for file, spec := range map[string]ociarchive.Spec{
		"whoami.tar":   whoami(tmp, "1"),
		"whoami-2.tar": whoami(tmp, "2"),
		"toolbox.tar":  toolbox(tmp),
	} {
		spec.Architecture = arch
		if err := write(filepath.Join(out, file), spec); err != nil {
			return err
		}
	}
	return nil
}

func compile(program, arch, to string) error {
	cmd := exec.Command("go", "build", "-trimpath", "-buildvcs=false", "-ldflags=-s -w", "-o", to, module+"/examples/"+program)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOOS=linux", "GOARCH="+arch)
	cmd.Stderr = os.Stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("build %s: %w", program, err)
	}
	return nil
}

func whoami(bin, version string) ociarchive.Spec {
	return ociarchive.Spec{
		Name:   "holt.local/whoami:" + version,
		Layers: layers(bin, "whoami"),
		Config: ociv1.ImageConfig{
			Entrypoint:   []string{"/bin/whoami"},
			Env:          []string{"PATH=/bin", "VERSION=" + version},
			User:         "65532:65532",
			ExposedPorts: map[string]struct{}{"8080/tcp": {}},
			Labels:       map[string]string{"org.opencontainers.image.title": "whoami"},
		},
	}
}

func toolbox(bin string) ociarchive.Spec {
	return ociarchive.Spec{
		Name:   "holt.local/toolbox:1",
		Layers: layers(bin, "toolbox"),
		Config: ociv1.ImageConfig{
			Entrypoint: []string{"/bin/toolbox"},
			Cmd:        []string{"sleep"},
			Env:        []string{"PATH=/bin"},
			Labels:     map[string]string{"org.opencontainers.image.title": "toolbox"},
		},
	}
}

// layers returns a base layer with the accounts, which all images share, and a layer with the program.
func layers(bin, program string) []ociarchive.Layer {
	return []ociarchive.Layer{
		{"/etc/passwd": {Data: []byte(passwd)}, "/etc/group": {Data: []byte(group)}},
		{"/bin/" + program: {Source: filepath.Join(bin, program), Mode: 0o755}},
	}
}

// write replaces an archive atomically, unless its contents are unchanged.
func write(file string, spec ociarchive.Spec) error {
	var b bytes.Buffer
	if err := ociarchive.Write(&b, spec); err != nil {
		return err
	}
	if old, err := os.ReadFile(file); err == nil && bytes.Equal(old, b.Bytes()) {
		return nil
	}
	// The temporary name starts with a dot, so that an agent that is importing the directory skips the file.
	tmp := filepath.Join(filepath.Dir(file), "."+filepath.Base(file))
	opts := datadir.Options{Mode: 0o644, Durability: datadir.SyncNone, Temp: tmp}
	return datadir.Write(file, opts, datadir.Bytes(b.Bytes()))
}
