package debianimage

import (
	"errors"
	"io/fs"
	"path/filepath"

	ociv1 "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/holt-project/holt/internal/testkit/ociarchive"
)

// Postgres describes an image of the PostgreSQL that Debian has installed on this machine.
func Postgres() (ociarchive.Spec, error) { return PostgresWith("holt.local/postgres:1") }

// PostgresWithTools is like Postgres, but adds the programs that put load on a database and check it.
func PostgresWithTools() (ociarchive.Spec, error) {
	spec, err := PostgresWith("holt.local/postgres-tools:1", "bin/pg_ctl", "bin/psql", "bin/pgbench", "bin/pg_amcheck", "lib/amcheck.so")
	if err != nil {
		return spec, err
	}
	return spec, AddPrograms(spec.Layers[0], "cat sleep")
}

// PostgresWith is like Postgres, but has the given name, and adds files from the directory of this machine's PostgreSQL.
func PostgresWith(image string, extraFiles ...string) (ociarchive.Spec, error) {
	spec := ociarchive.Spec{Name: image}
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/postgres") // the pattern is valid
	if len(found) == 0 {
		return spec, errors.New("this machine has no PostgreSQL; make postgresql installs it")
	}
	home := filepath.Dir(filepath.Dir(found[len(found)-1]))
	layer := ociarchive.Layer{
		"/etc/passwd": {Data: []byte("postgres:x:999:999::/:/bin/sh\n")},
		"/bin/sh":     {Link: "/usr/bin/dash"},
		"/tmp/":       {Mode: 0o1777},

		"/var/run/postgresql/": {Mode: 0o1777},
	}
	failures := []error{AddPrograms(layer, "dash")}
	files := []string{"bin/postgres", "bin/initdb", "bin/pg_isready", "lib/plpgsql.so", "lib/dict_snowball.so"}
	for _, name := range append(files, extraFiles...) {
		file := filepath.Join(home, name)
		layer[file] = ociarchive.File{Source: file, Mode: 0o755}
		failures = append(failures, AddLibraries(layer, file))
	}
	// Debian's build reads the system's time zones.
	layer["/usr/share/zoneinfo/UTC"] = ociarchive.File{Source: "/usr/share/zoneinfo/UTC"}
	err := filepath.WalkDir("/usr/share/postgresql/"+filepath.Base(home), func(file string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			layer[file] = ociarchive.File{Source: file}
		}
		return err
	})
	spec.Layers = []ociarchive.Layer{layer}
	spec.Config = ociv1.ImageConfig{User: "999:999", Env: []string{"PATH=" + home + "/bin:/usr/bin:/bin", "TZ=UTC"}}
	return spec, errors.Join(append(failures, err)...)
}
