package warnings

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/server/kinds/podspec"
)

// mountable lists the volume types of pods and of PersistentVolumes that agents can mount.
var mountable = []string{"emptyDir", "hostPath", "configMap", "secret", "downwardAPI", "projected", "image",
	"persistentVolumeClaim", "ephemeral", "local", "nfs", "csi"}

var deprecatedVolumes = map[string]string{
	"gitRepo":              "deprecated in v1.11, and disabled by default in v1.33+",
	"photonPersistentDisk": "deprecated in v1.11, non-functional in v1.16+",
	"scaleIO":              "deprecated in v1.16, non-functional in v1.22+",
	"flocker":              "deprecated in v1.22, non-functional in v1.25+",
	"quobyte":              "deprecated in v1.22, non-functional in v1.25+",
	"storageos":            "deprecated in v1.22, non-functional in v1.25+",
	"glusterfs":            "deprecated in v1.25, non-functional in v1.26+",
	"cephfs":               "deprecated in v1.28, non-functional in v1.31+",
	"rbd":                  "deprecated in v1.28, non-functional in v1.31+",
}

func volumeTypes(l *List, names []string, path *field.Path) {
	for _, name := range names {
		if !slices.Contains(mountable, name) {
			l.add("%s: %s", path.Child(name), cmp.Or(deprecatedVolumes[name], "Holt cannot mount this type of volume, so pods that use it will not start"))
		}
	}
}

// volumeFile is a file of a volume, and the projected source that it comes from.
type volumeFile struct{ path, source string }

func (f volumeFile) String() string {
	if f.source == "" {
		return strconv.Quote(f.path)
	}
	return fmt.Sprintf("%q (%s)", f.path, f.source)
}

func podVolume(l *List, v *corev1.Volume, path *field.Path) {
	gatedInVolume(l, v, path)
	switch {
	case v.ConfigMap != nil:
		overlaps(l, v.Name, "ConfigMap "+strconv.Quote(v.ConfigMap.Name), keyFiles(v.ConfigMap.Items, ""))
	case v.Secret != nil:
		overlaps(l, v.Name, "Secret "+strconv.Quote(v.Secret.SecretName), keyFiles(v.Secret.Items, ""))
	case v.DownwardAPI != nil:
		overlaps(l, v.Name, "DownwardAPI", downwardFiles(v.DownwardAPI.Items, ""))
	case v.Projected != nil:
		var files []volumeFile
		for _, s := range v.Projected.Sources {
			if s == (corev1.VolumeProjection{}) {
				l.add("volume %q (Projected) has no sources provided", v.Name)
			}
			files = append(files, projectedFiles(s)...)
		}
		overlaps(l, v.Name, "Projected", files)
	case v.Ephemeral != nil && v.Ephemeral.VolumeClaimTemplate != nil:
		claimSpec(l, &v.Ephemeral.VolumeClaimTemplate.Spec, path.Child("ephemeral", "volumeClaimTemplate", "spec"))
	default:
		volumeTypes(l, podspec.SourceNames(&v.VolumeSource), path)
	}
}

func projectedFiles(s corev1.VolumeProjection) []volumeFile {
	switch {
	case s.ConfigMap != nil:
		return keyFiles(s.ConfigMap.Items, "ConfigMap "+strconv.Quote(s.ConfigMap.Name))
	case s.Secret != nil:
		return keyFiles(s.Secret.Items, "Secret "+strconv.Quote(s.Secret.Name))
	case s.DownwardAPI != nil:
		return downwardFiles(s.DownwardAPI.Items, "DownwardAPI")
	case s.ServiceAccountToken != nil:
		return []volumeFile{{s.ServiceAccountToken.Path, "ServiceAccountToken"}}
	case s.ClusterTrustBundle != nil:
		b := s.ClusterTrustBundle
		return []volumeFile{{b.Path, "ClusterTrustBundle " + strconv.Quote(ptr.Deref(cmp.Or(b.Name, b.SignerName), ""))}}
	case s.PodCertificate != nil:
		c := s.PodCertificate
		return []volumeFile{{c.CertificateChainPath, "PodCertificate chain"}, {c.KeyPath, "PodCertificate key"},
			{c.CredentialBundlePath, "PodCertificate credential bundle"}}
	}
	return nil
}

func keyFiles(items []corev1.KeyToPath, source string) (files []volumeFile) {
	for _, item := range items {
		files = append(files, volumeFile{item.Path, source})
	}
	return files
}

func downwardFiles(items []corev1.DownwardAPIVolumeFile, source string) (files []volumeFile) {
	for _, item := range items {
		files = append(files, volumeFile{item.Path, source})
	}
	return files
}

// overlaps warns about each file that lies at or below the path of another file. Sorting puts it right after that file.
func overlaps(l *List, name, kind string, files []volumeFile) {
	asDirectory := func(f volumeFile) string { return strings.TrimRight(f.path, "/") + "/" }
	slices.SortStableFunc(files, func(a, b volumeFile) int { return strings.Compare(asDirectory(a), asDirectory(b)) })
	var parent volumeFile
	for _, f := range files {
		if parent.path != "" && strings.HasPrefix(asDirectory(f), asDirectory(parent)) {
			l.add("volume %q (%s): overlapping paths: %s with %s", name, kind, f, parent)
		} else {
			parent = f
		}
	}
}
