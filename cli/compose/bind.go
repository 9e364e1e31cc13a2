package compose

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	corev1 "k8s.io/api/core/v1"
)

// mountedRoot is the directory of a volume that holds the files. It is mounted as a subPath, so that the container sees
// plain files instead of the symlinks that Kubernetes creates.
const mountedRoot = "content"

// bind translates a bind mount of a path on the user's machine. It records errors with reject, and Load fails once the
// whole project has been checked.
func (s *service) bind(at key, v types.ServiceVolumeConfig) {
	// If Rel fails, the source counts as being outside the project.
	relative, err := filepath.Rel(s.t.in.WorkingDir, v.Source)
	outside := s.t.escape(v.Source)
	node := at.find().node
	typed, _, _ := strings.Cut(s.t.text(cmp.Or(child(node, "source"), node)), ":")
	base := filepath.Base(v.Source)
	isInHome := strings.HasPrefix(typed, "~/") && !strings.Contains(typed, "..") && !v.ReadOnly && !looksLikeFile(v)
	switch {
	case base == "docker.sock", base == "podman.sock":
		at.reject("nodes do not run Docker, so they have no %s: remove the mount if the program can do without it; "+
			"otherwise remove the service, and use %s for routing or holt console for management", base, extension)
	case s.t.hostPaths[nodePath(v)] != nil:
		s.bindHostPath(at, v)
	case v.Source == "/etc/localtime", v.Source == "/etc/timezone":
		at.noteAbout(harmless, v.Source, "the container keeps its image's time zone, because Holt does not mount %s: set the variable TZ instead")
	// hasNoFiles is false for a directory that cannot be read, so it is not replaced with an empty volume.
	case isInHome && (s.wasDirectory(label(path.Clean(typed))) || hasNoFiles(v.Source)):
		s.bindClaim(at, v, path.Clean(typed))
	case err == nil && filepath.IsLocal(relative) && !s.t.wasSeeded(relative) && s.wasDirectory(label(relative)):
		s.bindClaim(at, v, filepath.ToSlash(relative))
	case outside != "" && strings.HasPrefix(typed, "."):
		at.reject("%s leads to %s, which is outside the project: copy the files into the project, or use a named volume", typed, outside)
	case outside != "" || err != nil:
		at.reject("%s is a path on one machine: to mount that directory of a node, pass --host-path NODE:%[1]s; "+
			"otherwise use a named volume, and copy the files into it with holt volume import", v.Source)
	case s.t.mayRead(at.find().position, v.Source):
		s.bindProjectPath(at, v, filepath.ToSlash(relative))
	}
}

// looksLikeFile judges a bind mount by the extensions of its paths.
func looksLikeFile(v types.ServiceVolumeConfig) bool {
	return filepath.Ext(v.Source) != "" && path.Ext(v.Target) != ""
}

// hasNoFiles reports whether dir is missing or empty. It returns false if dir cannot be read.
func hasNoFiles(dir string) bool {
	entries, err := os.ReadDir(dir)
	return errors.Is(err, fs.ErrNotExist) || (err == nil && len(entries) == 0)
}

// bindProjectPath mounts a copy of a path in the project, or a PersistentVolumeClaim if the path holds data or has no
// files. It records errors with reject, and Load fails once the whole project has been checked.
func (s *service) bindProjectPath(at key, v types.ServiceVolumeConfig, relative string) {
	staysCopy := s.staysCopy(v)
	if s.t.wasSeeded(relative) && !staysCopy {
		s.bindData(at, v, relative)
		return
	}
	if outer := s.t.dataAround(v.Source); outer != "" && !staysCopy {
		s.bindInsideData(at, v, outer)
		return
	}
	if _, err := os.Lstat(v.Source); errors.Is(err, fs.ErrNotExist) {
		mustExist := v.Bind != nil && !bool(v.Bind.CreateHostPath)
		if looksLikeFile(v) || mustExist || !s.t.isWritten(v.Source) {
			at.reject("%s does not exist: create it, or correct the path", relative)
		}
		// Add the mount even after a rejection, so that its target is checked too.
		s.bindClaim(at, v, relative)
		return
	}
	// If Lstat failed for another reason, read runs into the same problem and reports it.
	f := &directory{root: v.Source, covered: s.mountsBelow(v.Target), files: map[string]file{}}
	err := f.read(".")
	isData, isAnswered := s.t.options.answers[v.Source]
	isUndecided := !v.ReadOnly && !staysCopy && !isAnswered && !f.isText()
	switch {
	case err == nil && f.isEmpty():
		s.bindClaim(at, v, relative)
	case s.t.isListedAsData(v.Source), isData && !staysCopy:
		s.bindData(at, v, relative)
	case isUndecided && (err == nil || s.fitsSeed(at, v)):
		s.askIfData(at, v, relative)
	case err != nil:
		at.reject("cannot copy %s into a Secret: %v: remove the mount and COPY the files into the image, "+
			"or use a named volume and copy the data into it with holt volume import", relative, err)
	default:
		s.bindFiles(at, v, f)
	}
}

func (t *translation) isWritten(source string) bool {
	return slices.ContainsFunc(t.services, func(s *service) bool {
		return slices.ContainsFunc(s.Volumes, func(v types.ServiceVolumeConfig) bool { return v.Source == source && !v.ReadOnly })
	})
}

// noteHiddenFromOthers notes the mounts of a parent directory, which do not show the files of a PVC.
func (s *service) noteHiddenFromOthers(at key, v types.ServiceVolumeConfig) {
	for _, other := range s.t.services {
		for _, outer := range other.Volumes {
			if outer.Type == types.VolumeTypeBind && isBelow(filepath.ToSlash(v.Source), filepath.ToSlash(outer.Source)) {
				at.note("the service %s does not see these files in its mount %s: to share them, mount a named volume in both services, using subpath", other.Name, outer.Target)
			}
		}
	}
}

func (s *service) bindClaim(at key, v types.ServiceVolumeConfig, relative string) {
	s.noteHiddenFromOthers(at, v)
	name := label(relative)
	at.noteAbout(informative, relative+" (PVC "+name+")", "a directory that is empty at its first deploy is replaced with a PVC, "+
		"and files that you add to it later are not deployed: %s; use holt volume import or holt cp to put files there")
	s.t.addClaim(at, claim{name: name, origin: "the directory " + relative, source: directorySource})
	s.mountClaim(at, name, v)
}

func (s *service) bindFiles(at key, v types.ServiceVolumeConfig, f *directory) {
	data := map[string][]byte{}
	parts := map[string]bool{}
	var items []corev1.KeyToPath
	for _, name := range sorted(f.files) {
		item := corev1.KeyToPath{Key: dataKey(name), Path: path.Join(mountedRoot, name)}
		content := f.files[name]
		if name == "." {
			item.Key = dataKey(path.Base(v.Target))
		}
		item.Mode = unlessZero(content.mode)
		data[item.Key] = content.data
		parts[f.partOf(name)] = true
		items = append(items, item)
		s.remember(at, string(content.data))
	}
	secret := s.t.addSecret(at, label(s.w.name+"-"+path.Base(v.Target)), data)
	source := secretVolume(secret, items)
	s.copiedTargets = append(s.copiedTargets, path.Clean(v.Target))
	for _, part := range sorted(parts) {
		s.mount(at, source, corev1.VolumeMount{MountPath: path.Join(v.Target, part), SubPath: path.Join(mountedRoot, part), ReadOnly: true})
	}
	if !v.ReadOnly {
		at.noteAbout(risky, v.Target, "mounted files are read-only copies: %s; add :ro to accept this, or, if the program writes there, "+
			"add "+extension+": {"+dataSetting+": [PATH]} to the service")
	}
	if f.skipped != nil {
		at.noteAbout(harmless, strings.Join(f.skipped, ", "), ".git and empty directories are not copied: %s")
	}
}

// mountsBelow returns the service's mounts inside a target, relative to it.
func (s *service) mountsBelow(outer string) (inner []string) {
	add := func(target string) {
		if rest, ok := strings.CutPrefix(path.Clean(target), outer+"/"); ok {
			inner = append(inner, rest)
		}
	}
	for _, v := range s.Volumes {
		add(v.Target)
	}
	for _, use := range s.fileUses() {
		add(use.Target)
	}
	for _, text := range s.Tmpfs {
		target, _, _ := strings.Cut(text, ":")
		add(target)
	}
	return inner
}
