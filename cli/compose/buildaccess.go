package compose

import (
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/holt-project/holt/cli/engine"
)

// requestBuildAccess requests what a build's options would give it of the user's machine and logins.
func requestBuildAccess(at key, b *types.BuildConfig) {
	if !slices.Contains([]string{"", "default", "none"}, b.Network) {
		at.at("network").requestForDeploy("connects a build to the network %q of this machine", b.Network)
	}
	for _, addresses := range b.ExtraHosts {
		if slices.Contains(addresses, "host-gateway") {
			at.at("extra_hosts").requestForDeploy("gives a build the address of this machine")
		}
	}
	requestProxyLogins(at)
	for _, ssh := range b.SSH {
		requestSSH(at.at("ssh"), ssh)
	}
	for _, name := range sorted(b.AdditionalContexts) {
		context := b.AdditionalContexts[name]
		image, isImage := strings.CutPrefix(context, "docker-image://")
		switch {
		case isImage && isPlainImage(image), strings.HasPrefix(context, types.ServicePrefix):
		// oci-layout:// is a local path, and Git uses the SSH agent. Only Podman and Buildah take container-image:// for an
		// image, so it needs consent even with a plain name.
		case isRemote(context):
			at.at("additional_contexts", name).requestForDeploy("lets a build fetch %s with your files and logins", withoutLogin(context))
		default:
			at.at("additional_contexts", name).mayBuildWith(context, "an additional context")
		}
	}
	for _, text := range b.CacheFrom {
		cache := engine.ParseCache(text)
		switch cache.Type {
		case engine.RegistryCache, engine.InlineCache: // this is like a FROM instruction
			if cache.Image != "" && !isPlainImage(cache.Image) {
				at.at("cache_from").requestForDeploy("reads the build cache %s with your files and logins", cache)
			}
		case engine.LocalCache:
			at.at("cache_from").mayBuildWith(cache.Source, "a cache")
		default:
			at.at("cache_from").requestForDeploy("reads the build cache %s with your logins", cache)
		}
	}
	for _, text := range b.CacheTo {
		// Even a directory in the project needs consent, because the builder would write through any links inside it.
		cache := engine.ParseCache(text)
		if cache.Type != engine.InlineCache {
			at.at("cache_to").requestForDeploy("writes the build cache %s", cache)
		}
	}
}

// proxyVariables are the variables that Podman and Buildah pass from the shell to every build, in either case.
var proxyVariables = []string{"http_proxy", "https_proxy", "ftp_proxy"}

// requestProxyLogins requests the shell's proxy settings if they contain a user name or password.
func requestProxyLogins(at key) {
	for _, name := range sorted(at.r.shell) {
		hasLogin := strings.Contains(at.r.shell[name], "@")
		if hasLogin && slices.Contains(proxyVariables, strings.ToLower(name)) {
			at.requestForDeploy("runs a build that may get the login in your shell's %s", name)
		}
	}
}

// imageSyntax matches [HOST[:PORT]/]NAME[:TAG][@DIGEST].
var imageSyntax = regexp.MustCompile(`^(\w[\w.-]*(:\d+)?/)?\w[\w.-]*(/\w[\w.-]*)*(:\w[\w.-]*)?(@\w+:[[:xdigit:]]+)?$`)

// transports are the prefixes with which Podman and Buildah read an image from somewhere other than a registry. The transport
// "docker" is not listed, because it needs a following "//", and docker:27 is an ordinary image.
var transports = []string{
	"atomic", "containers-storage", "dir", "docker-archive", "docker-daemon", "oci", "oci-archive", "ostree", "sif", "tarball",
}

// isPlainImage reports whether every builder takes a text for the name of an image. The syntax alone does not settle that,
// because oci-archive:link.tar looks like a name with a tag.
func isPlainImage(text string) bool {
	prefix, _, hasColon := strings.Cut(text, ":")
	hasTransport := hasColon && slices.Contains(transports, prefix)
	return imageSyntax.MatchString(text) && !hasTransport
}

func requestSSH(at key, ssh types.SSHKey) {
	// Read the value as a builder does: the first = ends the ID, and commas separate the paths.
	_, list, _ := strings.Cut(strings.TrimSuffix(ssh.ID+"="+ssh.Path, "="), "=")
	for path := range strings.SplitSeq(list, ",") {
		if path == "" {
			at.requestForDeploy("gives a build your SSH agent")
		} else {
			at.mayBuildWith(path, "an SSH key or agent")
		}
	}
}

// withoutLogin hides the user name and password of a URL.
func withoutLogin(address string) string {
	scheme, rest, _ := strings.Cut(address, "://")
	host, _, _ := strings.Cut(rest, "/")
	at := strings.LastIndex(host, "@")
	if at < 0 || !slices.Contains([]string{"http", "https"}, scheme) {
		return address
	}
	return scheme + "://" + rest[at+1:]
}

func requestDockerfile(at key, path string) {
	at.mayBuildWith(path, "its Dockerfile")
	requestIgnoreFiles(at, path+".dockerignore", path+".containerignore")
	if strings.HasSuffix(path, ".in") { // Podman and Buildah run the C preprocessor on it
		at.requestForDeploy("builds from %s, which can #include any of your files", at.r.relative(path))
	}
}

// requestIgnoreFiles covers the files that a builder reads by itself, if they are links.
func requestIgnoreFiles(at key, paths ...string) {
	for _, path := range paths {
		if _, err := os.Readlink(path); err == nil {
			at.mayBuildWith(path, "an ignore file")
		}
	}
}
