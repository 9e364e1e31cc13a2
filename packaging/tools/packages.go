package main

import (
	"bytes"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/goreleaser/nfpm/v2"
	_ "github.com/goreleaser/nfpm/v2/deb"
	"github.com/goreleaser/nfpm/v2/files"
	_ "github.com/goreleaser/nfpm/v2/rpm"
)

const (
	documentsIn = "/usr/share/doc/holt"
	// dataIn is not below documentsIn, because minimal systems do not install documents.
	dataIn = "/usr/share/holt"
)

// monitoring has the files for Prometheus and Grafana, by their names in a release.
var monitoring = map[string]string{
	"monitoring/prometheus.yaml": "packaging/monitoring/prometheus.yaml",
	"monitoring/rbac.yaml":       "packaging/monitoring/rbac.yaml",
	"monitoring/alerts.yaml":     "packaging/monitoring/alerts.yaml",
	"monitoring/dashboard.json":  "packaging/monitoring/dashboard.json",
}

var tagged = regexp.MustCompile(`^v?(\d+\.\d+\.\d+)(?:-((?:alpha|beta|dev|rc)[.\d]*))?(-.*)?$`)

// packageVersion returns a version that dpkg and rpm sort by age: untagged commits, candidates, the tag, later commits.
func (r *release) packageVersion() string {
	m := tagged.FindStringSubmatch(r.version)
	switch {
	case m == nil:
		return "0.0.0~" + r.date.Format("20060102150405") + "." + strings.ReplaceAll(r.version, "-", "+")
	case m[2] != "":
		m[1] += "~" + m[2]
	}
	return m[1] + strings.ReplaceAll(m[3], "-", "+")
}

// writePackages packs the archive's files. The link kubectl is left to holt install, because another package may own that name.
func (r *release) writePackages(all tree) error {
	stage, err := os.MkdirTemp("", "holt-dist-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(stage)
	for _, format := range []string{"deb", "rpm"} {
		info := &nfpm.Info{
			Name: "holt", Arch: r.arch, Version: r.packageVersion(), VersionSchema: "none", MTime: r.date, DisableGlobbing: true,
			Section: "admin", Priority: "optional", License: "Apache-2.0", Maintainer: "The Holt authors",
			Homepage: "https://" + holtModule, Description: "Clustered container orchestrator that speaks the Kubernetes API",
		}
		info.Scripts = nfpm.Scripts{PostInstall: "packaging/postinstall.sh", PreRemove: "packaging/preremove.sh"}
		// The classes sized and replicated run these programs. Holt works without them.
		info.Recommends = []string{"e2fsprogs"}
		info.Suggests = []string{"drbd-utils", "xfsprogs"}
		info.RPM.BuildHost = "localhost"
		if info.Contents, err = r.contents(all, stage); err != nil {
			return err
		}
		packager, err := nfpm.Get(format)
		if err != nil {
			return err
		}
		f, err := os.Create(filepath.Join(r.out, r.name()+"."+format))
		if err != nil {
			return err
		}
		if err := errors.Join(packager.Package(nfpm.WithDefaults(info), f), f.Close()); err != nil {
			return err
		}
	}
	return nil
}

// contents writes the files into the directory stage, because nfpm reads them from the disk.
func (r *release) contents(all tree, stage string) (files.Contents, error) {
	var out files.Contents
	for _, dir := range []string{
		documentsIn, dataIn, dataIn + "/monitoring",
		"/usr/lib/systemd/logind.conf.d", "/usr/lib/systemd/networkd.conf.d", "/usr/lib/systemd/system/holt@agent.service.d",
	} {
		out = append(out, &files.Content{Destination: dir, Type: files.TypeDir, FileInfo: &files.ContentFileInfo{Mode: 0o755, MTime: r.date}})
	}
	for i, name := range slices.Sorted(maps.Keys(all)) {
		dir := documentsIn
		content := all[name]
		switch {
		case name == "install.sh":
			continue
		case name == "holt":
			dir = "/usr/bin"
		case monitoring[name] != "":
			dir = dataIn
		case strings.HasPrefix(name, "systemd/"):
			dir = "/usr/lib"
			content = bytes.ReplaceAll(content, []byte("/usr/local/bin/"), []byte("/usr/bin/"))
		}
		source := filepath.Join(stage, strconv.Itoa(i))
		if err := os.WriteFile(source, content, 0o600); err != nil {
			return nil, err
		}
		out = append(out, &files.Content{Source: source, Destination: dir + "/" + name, FileInfo: &files.ContentFileInfo{Mode: mode(name), MTime: r.date}})
	}
	return out, nil
}
