package engine

import (
	"context"
	"encoding/csv"
	"fmt"
	"os"
	"regexp"
	"strings"
)

// The types of caches that need no cloud service.
const (
	RegistryCache = "registry"
	LocalCache    = "local"
	InlineCache   = "inline"
)

// Cache is an item of cache_from or cache_to in a Compose file.
type Cache struct {
	// Type is empty if the item is malformed.
	Type string
	// Image belongs to a registry cache. Source and Destination are the directories of a local cache.
	Image, Source, Destination string
}

// ParseCache reads the name of an image, or a list such as type=local,src=cache, in the way that buildx does.
func ParseCache(text string) Cache {
	if !strings.Contains(text, "=") {
		return Cache{Type: RegistryCache, Image: text}
	}
	records, err := csv.NewReader(strings.NewReader(text)).ReadAll()
	if err != nil || len(records) != 1 {
		return Cache{}
	}
	values := map[string]string{}
	for _, field := range records[0] {
		name, value, ok := strings.Cut(field, "=")
		if !ok {
			return Cache{}
		}
		values[strings.ToLower(name)] = value
	}
	return Cache{Type: values["type"], Image: values["ref"], Source: values["src"], Destination: values["dest"]}
}

// String describes the cache without its other attributes, which may be passwords.
func (c Cache) String() string {
	text := "type=" + c.Type
	add := func(name, value string) {
		if value != "" {
			text += "," + name + "=" + value
		}
	}
	add("ref", c.Image)
	add("src", c.Source)
	add("dest", c.Destination)
	return text
}

// repository matches the name of an image without a tag or digest.
var repository = regexp.MustCompile(`^([\w.-]+(:\d+)?/)?[a-z0-9]+([._/-]+[a-z0-9]+)*$`)

// cacheArguments returns the options for the caches that the builder can use, and a note for each other cache. The Compose
// specification says that an unsupported cache must not stop a build.
func (e Engine) cacheArguments(ctx context.Context, b Build, kind builder) (args, notes []string) {
	add := func(key, option string, caches []string) {
		for _, text := range caches {
			value, reason := e.adaptCache(ctx, text, kind, key == "cache_to")
			if reason == "" {
				args = append(args, option+"="+value)
			} else {
				notes = append(notes, fmt.Sprintf("%s %.200q is ignored, because %s.", key, ParseCache(text), reason))
			}
		}
	}
	add("cache_from", "--cache-from", b.CacheFrom)
	add("cache_to", "--cache-to", b.CacheTo)
	return args, notes
}

// adaptCache returns a cache as the builder spells it, or the reason why the builder cannot use it.
func (e Engine) adaptCache(ctx context.Context, text string, kind builder, isExport bool) (value, reason string) {
	cache := ParseCache(text)
	isImage := cache.Type == RegistryCache && cache.Image != ""
	switch {
	case cache.Type == "":
		return "", "it is neither an image nor a list such as type=registry,ref=IMAGE"
	case kind == buildah && (!isImage || !repository.MatchString(cache.Image)):
		return "", e.Name + " supports only a repository without a tag as a cache"
	case kind == classicDocker && (!isImage || isExport):
		return "", "it needs Docker's buildx plugin"
	case kind != buildx:
		return cache.Image, ""
	case isExport && cache.Type != InlineCache && !e.exportsCaches(ctx):
		return "", "Docker exports caches only with the containerd image store, or with a builder that BUILDX_BUILDER selects"
	}
	return text, ""
}

// exportsCaches reports whether buildx is known to support cache exports. Without BUILDX_BUILDER, docker build usually ignores
// the selected builder and uses the daemon's own.
func (e Engine) exportsCaches(ctx context.Context) bool {
	if os.Getenv("BUILDX_BUILDER") != "" {
		description, _ := e.answer(ctx, "buildx", "inspect")
		driver := regexp.MustCompile(`(?m)^Driver:\s*(\S+)`).FindStringSubmatch(description)
		if driver != nil && driver[1] != "docker" {
			return true
		}
	}
	store, _ := e.answer(ctx, "info", "--format={{.DriverStatus}}")
	return strings.Contains(store, "io.containerd.snapshotter")
}
