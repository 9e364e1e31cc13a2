package compose

import (
	"regexp"
	"slices"
	"strings"
)

// proxyPrograms look up the names in their configuration only when they start.
var proxyPrograms = regexp.MustCompile(`nginx|proxy|openresty|varnish|httpd`)

// NamesProxy reports whether one of the texts, such as an image or a command, has the name of a proxy in it.
func NamesProxy(texts []string) bool { return slices.ContainsFunc(texts, proxyPrograms.MatchString) }

// FixedBackendsAnnotation of a proxy's pods lists its backends that have a fixed address. The pods are thereby replaced when a
// backend gains or loses that address.
const FixedBackendsAnnotation = "holt.dev/fixed-backends"

// backends records the services whose addresses this one may keep, so that holt deploy restarts it when those addresses change.
func (s *service) backends() {
	if s.w.kind == job {
		return
	}
	others := slices.DeleteFunc(slices.Clone(s.t.services), func(other *service) bool { return other == s || other.w.kind == job })
	proxied := s.proxiedAmong(others)
	var moving, fixed []string
	for _, other := range others {
		switch {
		case !slices.Contains(proxied, other) && !s.restartsWith(other):
		case other.hasFixedAddress():
			fixed = append(fixed, other.w.name)
		default:
			moving = append(moving, other.w.name)
		}
	}
	if len(moving) > 0 {
		s.w.annotations[BackendsAnnotation] = strings.Join(moving, ",")
	}
	if len(fixed) > 0 {
		s.w.template.Annotations[FixedBackendsAnnotation] = strings.Join(fixed, ",")
	}
}

// proxiedAmong returns the services that this one forwards to, if it is a proxy.
func (s *service) proxiedAmong(others []*service) []*service {
	if !s.looksLikeProxy() {
		return nil
	}
	backends := slices.DeleteFunc(slices.Clone(others), func(other *service) bool {
		// Two proxies must not keep restarting each other.
		isInFront := slices.Contains(other.w.dependsOn, s.Name) && other.looksLikeProxy()
		return isInFront || !s.refersTo(other)
	})
	if len(backends) == 0 && s.w.builtBy != "" { // the names are in a file of the image
		return slices.DeleteFunc(slices.Clone(others), (*service).looksLikeProxy)
	}
	return backends
}

// restartsWith reports whether the service depends on another with restart: true. That does not count if the other is its proxy,
// because the two would keep restarting each other.
func (s *service) restartsWith(other *service) bool {
	return s.DependsOn[other.Name].Restart && len(other.proxiedAmong([]*service{s})) == 0
}

// looksLikeProxy judges by the service's name, image, command, Dockerfile and mounted files.
func (s *service) looksLikeProxy() bool {
	clues := slices.Concat([]string{s.Name, s.Image, s.t.options.images[s.Name].Command}, s.Entrypoint, s.Command)
	for _, b := range s.t.out.Builds {
		if b.Service == s.Name {
			dockerfile, _ := readText(b.Dockerfile) // the build reports a file that cannot be read
			clues = append(clues, regexp.MustCompile(`nginx|haproxy`).FindString(dockerfile+b.Inline))
		}
	}
	return NamesProxy(clues) ||
		slices.ContainsFunc(s.texts, func(t text) bool { return strings.Contains(t.value, "_pass ") })
}

// refersTo reports whether the service depends on another, or uses one of its names as a host.
func (s *service) refersTo(other *service) bool {
	_, dependsOnIt := s.DependsOn[other.Name]
	return dependsOnIt || slices.ContainsFunc(other.names, func(name string) bool { return len(s.mentions(name)) > 0 })
}
