package series

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/holt-project/holt/internal/linux/datadir"
)

// fileContext binds the ciphertext to this use.
const fileContext = "holt history metrics"

// load reads the saved history, and removes the file even if it is unreadable. A failure is only logged, because the server
// works without the older metrics.
func (h *History) load() {
	if err := h.readFile(); err != nil && !errors.Is(err, fs.ErrNotExist) {
		h.cfg.Log.Warn("the history of metrics cannot be read; charts will have a gap unless another server has the missing data", "file", h.cfg.File, "error", err)
	}
	h.removeFile()
}

// readFile merges the saved history into the table. If the file is damaged, the records before the damage stay merged.
func (h *History) readFile() error {
	file, err := os.Open(h.cfg.File)
	if err != nil {
		return err
	}
	defer file.Close()
	plain, err := h.cfg.Keys().NewReader(file, []byte(fileContext))
	if err != nil {
		return err
	}
	return h.table.Merge(plain, h.cfg.Now())
}

func (h *History) removeFile() {
	for _, path := range []string{h.cfg.File, h.cfg.File + datadir.HalfSuffix} {
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			h.cfg.Log.Warn("cannot remove the old history of metrics; remove the file by hand", "error", err)
		}
	}
}

// save writes the history to its file. A failure is only logged.
func (h *History) save() {
	err := os.MkdirAll(filepath.Dir(h.cfg.File), 0o700)
	if err == nil {
		err = datadir.Replace(h.cfg.File, h.encrypt)
	}
	if err != nil {
		h.cfg.Log.Warn("cannot save the history of metrics", "error", err)
	}
}

func (h *History) encrypt(file io.Writer) error {
	w, err := h.cfg.Keys().NewWriter(file, []byte(fileContext))
	if err != nil {
		return err
	}
	if err := h.table.Encode(w); err != nil {
		return err // w needs no Close, which would only mark the stream as complete
	}
	return w.Close()
}
