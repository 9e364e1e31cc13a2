package kubeconfig

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"
)

// maxFile limits the size of a file that a kubeconfig refers to, and of the output of a credential plugin, in bytes.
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
	cluster *clientcmdapi.Cluster
	user    *clientcmdapi.AuthInfo
	servers []string // all URLs with the cluster's CA, beginning with the context's own
}

// Load returns the current context of a file, or of a list of files as in KUBECONFIG. The first file that defines a name wins.
func Load(paths string) (*Context, error) { return LoadContext(paths, "") }

// LoadContext is like Load, but returns the context with the given name. The empty name means the current context.
func LoadContext(paths, name string) (*Context, error) {
	all, err := loadFiles(paths)
	if err != nil {
		return nil, err
	}
	selected := cmp.Or(name, all.CurrentContext)
	current := all.Contexts[selected]
	if current == nil && selected != "" {
		names := slices.Sorted(maps.Keys(all.Contexts))
		known := cmp.Or(strings.Join(names, ", "), "none")
		return nil, fmt.Errorf("kubeconfig %s has no context %q; available contexts: %s", paths, selected, known)
	}
	if current == nil {
		return nil, fmt.Errorf("kubeconfig %s has no current context; pass --context, or set one with kubectl config use-context", paths)
	}
	cluster := all.Clusters[current.Cluster]
	user := all.AuthInfos[current.AuthInfo]
	if cluster == nil || user == nil {
		return nil, fmt.Errorf("kubeconfig %s must define the cluster %q and the user %q, because the context %q refers to them",
			paths, current.Cluster, current.AuthInfo, selected)
	}
	return &Context{
		Name:      selected,
		Namespace: cmp.Or(current.Namespace, "default"),
		paths:     paths,
		cluster:   cluster,
		user:      user,
		servers:   serversOf(cluster, all.Clusters),
	}, nil
}

// serversOf returns the URL of own, followed by the other HTTPS URLs whose clusters have the same inline CA, in the order
// of the clusters' names.
func serversOf(own *clientcmdapi.Cluster, all map[string]*clientcmdapi.Cluster) []string {
	servers := []string{own.Server}
	if len(own.CertificateAuthorityData) == 0 {
		return servers
	}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		url := all[name].Server
		sameCA := bytes.Equal(all[name].CertificateAuthorityData, own.CertificateAuthorityData)
		if sameCA && strings.HasPrefix(url, "https://") && !slices.Contains(servers, url) {
			servers = append(servers, url)
		}
	}
	return servers
}

// ContextNames returns the sorted names of all contexts in the files.
func ContextNames(paths string) ([]string, error) {
	all, err := loadFiles(paths)
	if err != nil {
		return nil, err
	}
	return slices.Sorted(maps.Keys(all.Contexts)), nil
}

// loadFiles merges the files in paths as kubectl does. It skips files that do not exist, but at least one must.
func loadFiles(paths string) (*clientcmdapi.Config, error) {
	files := filepath.SplitList(paths)
	if _, err := os.Stat(paths); err == nil { // the name of a single file may contain a colon
		files = []string{paths}
	}
	if !slices.ContainsFunc(files, mayExist) {
		return nil, fmt.Errorf("there is no kubeconfig %s; select yours with --kubeconfig or KUBECONFIG, "+
			"or create one by running holt kubeconfig --user NAME on a server", paths)
	}

	rules := clientcmd.ClientConfigLoadingRules{Precedence: files}
	all, err := rules.Load()
	if err != nil {
		return nil, explainLoadError(files, err)
	}
	return all, nil
}

func mayExist(file string) bool {
	_, err := os.Stat(file)
	return !errors.Is(err, fs.ErrNotExist)
}

// placeOfError matches the parts of clientcmd's errors that say where a file is wrong. The rest may quote tokens and keys.
var placeOfError = regexp.MustCompile(`config file "[^"]*"|\bline \d+|duplicate name "[^"]*"`)

// explainLoadError first looks for a file that the user may not read, because clientcmd does not wrap its errors.
func explainLoadError(files []string, loadErr error) error {
	for _, file := range files {
		f, err := os.OpenFile(file, os.O_RDONLY|syscall.O_NONBLOCK, 0) // a named pipe would wait for another writer
		if err == nil {
			f.Close()
		} else if errors.Is(err, fs.ErrPermission) {
			return fmt.Errorf("%w; use sudo, or select your own kubeconfig with --kubeconfig or KUBECONFIG", err)
		}
	}
	place := strings.Join(placeOfError.FindAllString(loadErr.Error(), -1), ", ")
	return fmt.Errorf("the kubeconfig is not valid (%s); fix the file, for which kubectl config view shows the details, "+
		"or select another one with --kubeconfig or KUBECONFIG", place)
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
