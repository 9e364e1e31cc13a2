package compose

import (
	"cmp"
	"path"

	"github.com/compose-spec/compose-go/v2/types"
	corev1 "k8s.io/api/core/v1"
)

// fileUse is an item of a service's secrets or configs. Its target is absolute.
type fileUse struct {
	types.FileReferenceConfig
	section    string
	definition types.FileObjectConfig
}

func (s *service) fileUses() (uses []fileUse) {
	add := func(section, dir string, use types.FileReferenceConfig, definition types.FileObjectConfig) {
		use.Target = path.Clean(cmp.Or(use.Target, use.Source))
		if !path.IsAbs(use.Target) {
			use.Target = path.Join(dir, use.Target)
		}
		uses = append(uses, fileUse{use, section, definition})
	}
	for _, use := range s.Secrets {
		add("secrets", "/run/secrets", types.FileReferenceConfig(use), types.FileObjectConfig(s.t.in.Secrets[use.Source]))
	}
	for _, use := range s.Configs {
		add("configs", "/", types.FileReferenceConfig(use), types.FileObjectConfig(s.t.in.Configs[use.Source]))
	}
	return uses
}

// mountFile mounts a secret or a config. An undefined one makes Load fail, but is still mounted so that its target is
// checked.
func (s *service) mountFile(use fileUse) {
	at := s.at(use.section).item(use.Source)
	top := s.t.top(use.section, use.Source)
	name := externalName(use.definition.Name)
	item := corev1.KeyToPath{Key: dataKey(use.Source), Path: mountedRoot, Mode: new(int32(0o444))}
	switch {
	case use.definition.Name == "":
		at.reject("%s is not defined: add it to the top-level %s", use.Source, use.section)
	case bool(use.definition.External):
		kind := map[string]string{"secrets": "Secret", "configs": "ConfigMap"}[use.section]
		top.note("the namespace must already have the %s %s with the key %s; pods do not restart when that key's value changes", kind, name, item.Key)
	default:
		f := s.t.content(top, use.definition)
		s.remember(at, string(f.data))
		*item.Mode |= f.mode & 0o111
		name = s.t.addSecret(top, label(use.Source), map[string][]byte{item.Key: f.data})
		s.noteIfSecret(use)
	}
	if use.Mode != nil {
		*item.Mode = int32(*use.Mode & 0o777)
	}
	wantsOtherOwner := cmp.Or(use.UID, "0") != "0" || cmp.Or(use.GID, "0") != "0"
	unreadable := s.runsAsNonRoot() && *item.Mode&0o004 == 0
	if wantsOtherOwner || unreadable {
		// The file always belongs to root, so let everyone read it, and execute it if the owner may.
		*item.Mode |= 0o444
		if *item.Mode&0o100 != 0 {
			*item.Mode |= 0o111
		}
		at.note("the file %s is always owned by root, so Holt makes it readable by all users of the container", use.Target)
	}
	items := []corev1.KeyToPath{item}
	source := secretVolume(name, items)
	if use.section == "configs" && use.definition.External {
		source = corev1.VolumeSource{ConfigMap: &corev1.ConfigMapVolumeSource{LocalObjectReference: corev1.LocalObjectReference{Name: name}, Items: items}}
	}
	s.mount(at, source, corev1.VolumeMount{MountPath: use.Target, SubPath: item.Path, ReadOnly: true})
}

// content reads a secret or a config.
// If the file or the variable cannot be read, content records an error that makes Load fail, and the result does not
// matter.
func (t *translation) content(at key, definition types.FileObjectConfig) file {
	if definition.File != "" {
		from := at.at("file").find().position
		if !t.mayRead(from, definition.File) {
			return file{}
		}
		f, err := readMounted(definition.File)
		if err != nil {
			t.unreadable(from, definition.File, err)
		}
		return f
	}
	t.useVariable(definition.Environment)
	if _, set := t.env[definition.Environment]; definition.Environment != "" && definition.Content == "" && !set {
		at.at("environment").reject("the variable %s is not set: set it in .env or in the shell", definition.Environment)
	}
	return file{data: []byte(definition.Content)}
}

// addSecret adds a Secret, and returns the placeholder for its name. Too much data makes Load fail, but the Secret is
// still added so that the translation can continue.
func (t *translation) addSecret(at key, name string, data map[string][]byte) string {
	size := 0
	for _, value := range data {
		size += len(value)
	}
	if size > maxBytes {
		at.reject("%v, the limit for a Secret: put large data into the image", errTooLarge)
	}
	secret := &corev1.Secret{Immutable: new(true), Data: data}
	secret.Name = name
	t.out.secrets = append(t.out.secrets, secret)
	return placeholder(secret)
}

func secretVolume(name string, items []corev1.KeyToPath) corev1.VolumeSource {
	return corev1.VolumeSource{Secret: &corev1.SecretVolumeSource{SecretName: name, Items: items}}
}
