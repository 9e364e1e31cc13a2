package proxy

import (
	"log/slog"
	"os"

	"github.com/holt-project/holt/internal/linux/fdstore"
)

// bundleName is the name of the proxy's sockets in the file descriptor store. It passes between releases.
const bundleName = "proxy"

// CloseAndStore stops the proxy, and stores its sockets for the next agent. Without a next agent they are reset.
func (p *Proxy) CloseAndStore() {
	bundle := p.HandOver()
	defer bundle.Close()
	if err := fdstore.PutBundle(bundleName, bundle); err != nil {
		p.log.Warn("cannot hand Service connections over to the next agent", "error", err)
	}
}

// TakeStored removes the earlier proxy's sockets from the files of fdstore.Take, and returns them. It returns nil if there
// are none, or if they cannot be read.
func TakeStored(files map[string]*os.File, log *slog.Logger) (h *Handover) {
	file := files[bundleName]
	if file == nil {
		return nil
	}
	delete(files, bundleName)
	bundle, err := fdstore.OpenBundle(file)
	if err == nil {
		h, err = ParseHandover(bundle)
	}
	if err != nil {
		log.Warn("cannot take over the previous agent's Service connections, so they were reset", "error", err)
		return nil
	}
	log.Info("took over the previous agent's Service connections", "tcp", len(h.Conns), "udp", len(h.Sessions))
	return h
}
