package compose

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/compose-spec/compose-go/v2/types"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/contract/workloads/composepod"
)

// SeedAnnotation marks a PVC that is filled once with the user's files, and the Secret that has them. Only the first deploy includes
// that Secret, but it must stay while a workload refers to it. The value is wholeVolume for a directory, and the name in the volume
// for a single file.
const SeedAnnotation = "holt.dev/compose-seed"

const wholeVolume = "."

var errSeedTooLarge = fmt.Errorf("its size is more than 1 MiB when compressed, or more than %d MiB", composepod.MaxSeedSize>>20)

// bindData mounts a PVC that the agent fills once from a Secret. The Secret has a fixed name, so that the pod template does not
// depend on the files.
func (s *service) bindData(at key, v types.ServiceVolumeConfig, relative string) {
	name := label(relative)
	secret := join(name, "seed")
	content, exists := s.t.storage.Seeded[name]
	if !exists {
		content = seedContent(v.Source)
		s.checkNewData(at, name, relative)
	}
	// Workloads are applied after Secrets, so a deployed workload proves that the Secret has arrived. Until then every deploy
	// brings it again. That cannot fill a volume twice, because the agent marks the volume itself.
	if !exists || !s.t.cluster.mountsSecret(secret) {
		archive, err := s.packSeed(at, v)
		if err == nil {
			object := &corev1.Secret{Data: map[string][]byte{composepod.SeedFile: archive}}
			object.Annotations = map[string]string{SeedAnnotation: content}
			s.t.add(at, "the files of "+relative, named(object, "v1", "Secret", secret))
		} else if !exists {
			at.reject("cannot copy %s into the cluster: %v: mount a named volume instead, deploy and stop the service, and run "+
				"\"tar -C DIRECTORY -c . | holt volume import VOLUME - --overwrite\"", relative, err)
		}
	}
	s.noteHiddenFromOthers(at, v)
	at.noteAbout(informative, relative+" (PVC "+name+")", "data is copied into a PVC once, and your later changes to it are not deployed: %s; "+
		"use holt volume import or holt cp to put files there")
	s.t.addClaim(at, claim{name: name, origin: "the directory " + relative, source: directorySource, seed: content})
	if content != wholeVolume {
		v.Volume = &types.ServiceVolumeVolume{Subpath: content}
	}
	s.mountClaim(at, name, v)
	volume := s.lastMount().Name
	if composepod.SeedOf(s.w.template.Annotations, volume) == "" {
		// The Secret is optional, so that the user may delete it once the volume is filled.
		source := corev1.VolumeSource{Secret: &corev1.SecretVolumeSource{SecretName: secret, Optional: new(true)}}
		s.addToList(composepod.SeedAnnotation, volume+"="+s.addVolume("seed", source))
	}
}

// dataAround returns the outermost mounted directory above a source that holds data, or "". A single file in such a directory does not
// count, because it is usually configuration that is mounted over the data.
func (t *translation) dataAround(source string) (outer string) {
	if info, err := os.Stat(source); err == nil && !info.IsDir() {
		return ""
	}
	for _, s := range t.services {
		for _, v := range s.Volumes {
			relative, err := filepath.Rel(t.in.WorkingDir, v.Source)
			isAbove := v.Type == types.VolumeTypeBind && err == nil && isBelow(filepath.ToSlash(source), filepath.ToSlash(v.Source))
			isData := t.isListedAsData(v.Source) || t.options.answers[v.Source] || t.wasSeeded(filepath.ToSlash(relative))
			if isAbove && isData && t.foreign(v.Source) == "" && (outer == "" || len(v.Source) < len(outer)) {
				outer = v.Source
			}
		}
	}
	return outer
}

// bindInsideData mounts a part of the PVC of a directory with data, so that the service sees what others write there.
func (s *service) bindInsideData(at key, v types.ServiceVolumeConfig, outer string) {
	relative, _ := filepath.Rel(s.t.in.WorkingDir, outer) // dataAround has checked that
	inner, _ := filepath.Rel(outer, v.Source)
	v.Source = outer
	v.Volume = &types.ServiceVolumeVolume{Subpath: filepath.ToSlash(inner)}
	s.bindData(at, v, filepath.ToSlash(relative))
}

// wasSeeded reports whether a path in the project has a PVC that is filled from it.
func (t *translation) wasSeeded(relative string) bool { return t.storage.Seeded[label(relative)] != "" }

// fitsSeed reports whether the files of a mount could be deployed as data.
func (s *service) fitsSeed(at key, v types.ServiceVolumeConfig) bool {
	_, err := s.packSeed(at, v)
	return err == nil
}

// checkNewData rejects a data mount whose files would not reach its PVC.
func (s *service) checkNewData(at key, name, relative string) {
	if s.t.cluster.LacksRules {
		at.reject("a part of the cluster is too old to fill a volume with %s: %s", relative, finishUpgrade)
	}
	if _, isTaken := s.t.storage.Sources[name]; isTaken {
		at.reject("%s needs the PVC %s, which already exists with other data: rename %[1]s, or delete that PVC", relative, name)
	}
}

// seedContent returns the value of SeedAnnotation for a path. If the path cannot be examined, packSeed reports that.
func seedContent(source string) string {
	if info, err := os.Stat(source); err == nil && !info.IsDir() {
		return filepath.Base(source)
	}
	return wholeVolume
}

// packSeed returns the files of a mount as a compressed archive. It has no times and no owners, so that the same files give the
// same archive. Symlinks below the source are not followed.
func (s *service) packSeed(at key, v types.ServiceVolumeConfig) ([]byte, error) {
	var packed bytes.Buffer
	compressor := gzip.NewWriter(&boundedWriter{&packed, maxBytes})
	archive := tar.NewWriter(&boundedWriter{compressor, composepod.MaxSeedSize})
	covered := s.mountsBelow(v.Target)
	source := realPath(v.Source)
	top := seedContent(v.Source)
	err := filepath.WalkDir(source, func(full string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		inside, err := filepath.Rel(source, full)
		if err != nil {
			return err
		}
		name := filepath.ToSlash(filepath.Join(top, inside))
		if entry.IsDir() && entry.Name() == ".git" {
			at.noteAbout(harmless, name, "Git's own directories are not copied: %s")
			return fs.SkipDir
		}
		if entry.IsDir() && slices.Contains(covered, name) {
			return fs.SkipDir
		}
		return addToArchive(archive, name, full, entry)
	})
	if err != nil {
		return nil, err
	}
	if err := archive.Close(); err != nil {
		return nil, err
	}
	if err := compressor.Close(); err != nil {
		return nil, err
	}
	return packed.Bytes(), nil
}

// addToArchive adds a directory without its content, a file or a symlink. It leaves out sockets, pipes and devices.
func addToArchive(archive *tar.Writer, name, full string, entry fs.DirEntry) error {
	info, err := entry.Info()
	if err != nil {
		return err
	}
	header := &tar.Header{Name: name, Mode: int64(info.Mode().Perm())}
	switch info.Mode().Type() {
	case fs.ModeDir:
		header.Typeflag = tar.TypeDir
		return archive.WriteHeader(header)
	case fs.ModeSymlink:
		target, err := os.Readlink(full)
		if err != nil {
			return err
		}
		header.Typeflag = tar.TypeSymlink
		header.Linkname = filepath.ToSlash(target)
		return archive.WriteHeader(header)
	case 0:
		header.Size = info.Size()
		if err := archive.WriteHeader(header); err != nil {
			return err
		}
		f, err := os.Open(full)
		if err != nil {
			return err
		}
		_, err = io.Copy(archive, f)
		return errors.Join(err, f.Close())
	}
	return nil
}

// boundedWriter fails with errSeedTooLarge once it has no room left.
type boundedWriter struct {
	to   io.Writer
	room int
}

func (w *boundedWriter) Write(data []byte) (int, error) {
	w.room -= len(data)
	if w.room < 0 {
		return 0, errSeedTooLarge
	}
	return w.to.Write(data)
}
