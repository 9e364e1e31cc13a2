package kubeconfig

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
	v1 "k8s.io/client-go/tools/clientcmd/api/v1"

	"github.com/holt-project/holt/internal/yamlfile"
)

// maxFile limits the size of a file, and of the output of a credential plugin, in bytes.
const maxFile = 16 << 20

// Context is one context of a kubeconfig.
type Context struct {
	// Name is the name of the context in the file.
	Name string
	// Namespace is never empty.
	Namespace string
	// Unattended keeps a credential plugin from using the terminal. Set it before connecting.
	Unattended bool

	paths   string
	cluster v1.Cluster
	user    v1.AuthInfo
	servers []string // all URLs with the cluster's CA, beginning with the context's own
}

// Load returns the current context of a file, or of a list of files as in KUBECONFIG. The first file that defines a name wins.
func Load(paths string) (*Context, error) { return LoadContext(paths, "") }

// LoadContext is like Load, but returns the context with the given name. The empty name means the current context.
func LoadContext(paths, name string) (*Context, error) {
	all, err := merge(paths)
	if err != nil {
		return nil, err
	}
	selected := cmp.Or(name, all.CurrentContext)
	index := indexOfContext(all, selected)
	if index < 0 && name != "" {
		known := cmp.Or(strings.Join(contextNames(all), ", "), "none")
		return nil, fmt.Errorf("kubeconfig %s has no context %q; available contexts: %s", paths, name, known)
	}
	if index < 0 {
		return nil, fmt.Errorf("kubeconfig %s has no current context; pass --context, or set one with kubectl config use-context", paths)
	}
	current := all.Contexts[index].Context
	cluster := indexOfCluster(all, current.Cluster)
	user := slices.IndexFunc(all.AuthInfos, func(n v1.NamedAuthInfo) bool { return n.Name == current.AuthInfo })
	if cluster < 0 || user < 0 {
		return nil, fmt.Errorf("kubeconfig %s must define the cluster %q and the user %q, because the context %q refers to them",
			paths, current.Cluster, current.AuthInfo, selected)
	}
	c := &Context{
		Name:      selected,
		Namespace: cmp.Or(current.Namespace, "default"),
		paths:     paths,
		cluster:   all.Clusters[cluster].Cluster,
		user:      all.AuthInfos[user].AuthInfo,
	}
	c.servers = serversOf(c.cluster, all.Clusters)
	return c, nil
}

// serversOf returns the URL of own, followed by the other HTTPS URLs whose clusters have the same inline CA.
func serversOf(own v1.Cluster, all []v1.NamedCluster) []string {
	servers := []string{own.Server}
	if len(own.CertificateAuthorityData) == 0 {
		return servers
	}
	for _, named := range all {
		url := named.Cluster.Server
		sameCA := bytes.Equal(named.Cluster.CertificateAuthorityData, own.CertificateAuthorityData)
		if sameCA && strings.HasPrefix(url, "https://") && !slices.Contains(servers, url) {
			servers = append(servers, url)
		}
	}
	return servers
}

// ContextNames returns the sorted names of all contexts in the files.
func ContextNames(paths string) ([]string, error) {
	all, err := merge(paths)
	if err != nil {
		return nil, err
	}
	return contextNames(all), nil
}

func contextNames(config v1.Config) []string {
	var names []string
	for _, context := range config.Contexts {
		names = append(names, context.Name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func indexOfContext(config v1.Config, name string) int {
	return slices.IndexFunc(config.Contexts, func(n v1.NamedContext) bool { return n.Name == name })
}

func indexOfCluster(config v1.Config, name string) int {
	return slices.IndexFunc(config.Clusters, func(n v1.NamedCluster) bool { return n.Name == name })
}

// merge concatenates the files in paths. It skips files that do not exist, but at least one must.
func merge(paths string) (v1.Config, error) {
	files := filepath.SplitList(paths)
	// If Stat fails, paths is treated as a list, and reading its files reports any problem.
	if _, err := os.Stat(paths); err == nil { // the name of a single file may contain a colon
		files = []string{paths}
	}

	var all v1.Config
	found := false
	for _, file := range files {
		c, err := readConfig(file)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			continue
		case errors.Is(err, fs.ErrPermission):
			return all, fmt.Errorf("%w; use sudo, or select your own kubeconfig with --kubeconfig or KUBECONFIG", err)
		case err != nil:
			return all, fmt.Errorf("kubeconfig %s: %w", file, err)
		}
		found = true
		all.CurrentContext = cmp.Or(all.CurrentContext, c.CurrentContext)
		all.Contexts = append(all.Contexts, c.Contexts...)
		all.Clusters = append(all.Clusters, c.Clusters...)
		all.AuthInfos = append(all.AuthInfos, c.AuthInfos...)
	}
	if !found {
		return all, fmt.Errorf("there is no kubeconfig %s; select yours with --kubeconfig or KUBECONFIG, "+
			"or create one by running holt kubeconfig --user NAME on a server", paths)
	}
	return all, nil
}

// readConfig reads one kubeconfig, and resolves the relative paths in it against the file's directory.
func readConfig(file string) (c v1.Config, err error) {
	data, err := readText(file)
	if err != nil {
		return c, err
	}
	if err := yamlfile.UnmarshalShared(data, &c); err != nil {
		return c, err
	}
	dir, err := filepath.Abs(filepath.Dir(file))
	if err != nil {
		return c, err
	}

	var paths []*string
	for i := range c.Clusters {
		paths = append(paths, &c.Clusters[i].Cluster.CertificateAuthority)
	}
	for i := range c.AuthInfos {
		u := &c.AuthInfos[i].AuthInfo
		paths = append(paths, &u.ClientCertificate, &u.ClientKey, &u.TokenFile)
		if u.Exec != nil && strings.Contains(filepath.ToSlash(u.Exec.Command), "/") {
			paths = append(paths, &u.Exec.Command)
		}
	}
	for _, path := range paths {
		if *path != "" && !filepath.IsAbs(*path) {
			*path = filepath.Join(dir, *path)
		}
	}
	return c, nil
}

// readText reads a file in UTF-8, or in UTF-16 with a byte order mark, and returns UTF-8.
func readText(file string) ([]byte, error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(transform.NewReader(io.LimitReader(f, maxFile), unicode.BOMOverride(transform.Nop)))
}

// inlineOrFile returns a value that a kubeconfig may contain, or keep in another file.
func inlineOrFile(inline []byte, file string) ([]byte, error) {
	if len(inline) > 0 || file == "" {
		return inline, nil
	}
	return readText(file)
}
