package console

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"embed"
	"fmt"
	"io/fs"
	"net/http"
	"path"
	"strings"
	"sync"
	"time"
)

//go:embed dist/*.html dist/*.js dist/*.css dist/*.svg dist/*.woff2
var dist embed.FS

// policy is the Content Security Policy. It lets the page load only its own files, and uses Trusted Types to block every API
// that parses a string as HTML. Inline styles are allowed because xterm.js and CodeMirror need them.
const policy = "default-src 'none'; script-src 'self'; style-src 'self' 'unsafe-inline'; connect-src 'self'; img-src 'self'; " +
	"font-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

// types maps file extensions to content types, so that responses do not depend on the machine's mime.types file.
var types = map[string]string{".html": "text/html; charset=utf-8", ".js": "text/javascript; charset=utf-8",
	".css": "text/css; charset=utf-8", ".svg": "image/svg+xml", ".woff2": "font/woff2"}

// packed holds a gzip-compressed file and the hash that serves as its ETag.
type packed struct {
	gzip []byte
	hash string
}

// Page serves the embedded files under /assets/. All other paths return index.html, because each view has its own URL.
// To save memory, a file is not compressed and cached until it is first requested.
func Page() http.Handler {
	files := map[string]func() packed{}
	entries, _ := dist.ReadDir("dist") // cannot fail, because the directory is embedded
	for _, entry := range entries {
		files[entry.Name()] = sync.OnceValue(func() packed { return pack(entry.Name()) })
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name, isAsset := strings.CutPrefix(r.URL.Path, "/assets/")
		if !isAsset {
			name = "index.html"
		}
		switch {
		case r.Method != http.MethodGet && r.Method != http.MethodHead:
			w.Header().Set("Allow", "GET, HEAD")
			http.Error(w, "only GET and HEAD are allowed on this path", http.StatusMethodNotAllowed)
		case files[name] == nil:
			http.NotFound(w, r)
		default:
			serveFile(w, r, name, files[name]())
		}
	})
}

func serveFile(w http.ResponseWriter, r *http.Request, name string, file packed) {
	h := w.Header()
	h.Set("Content-Type", types[path.Ext(name)])
	h.Set("Content-Security-Policy", policy)
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Referrer-Policy", "same-origin")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cache-Control", "no-cache")
	h.Set("Vary", "Accept-Encoding")
	h.Set("ETag", `W/"`+file.hash+`"`)
	content := file.gzip
	if strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
		h.Set("Content-Encoding", "gzip")
	} else {
		content = read(name)
	}
	http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(content))
}

// read returns the contents of an embedded file. The caller must know that the file exists.
func read(name string) []byte {
	content, _ := fs.ReadFile(dist, "dist/"+name)
	return content
}

func pack(name string) packed {
	var out bytes.Buffer
	content := read(name)
	zipper := gzip.NewWriter(&out)
	_, _ = zipper.Write(content) // writing to a bytes.Buffer cannot fail
	_ = zipper.Close()
	return packed{out.Bytes(), fmt.Sprintf("%.8x", sha256.Sum256(content))}
}
