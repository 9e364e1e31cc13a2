package streams

import (
	"encoding/json"
	"net/http"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/internal/holtapi"
)

// maxImageRequest leaves room for a few pull secrets of the largest size.
const maxImageRequest = 8 << 20

func (cfg Config) serveImageSettings(w http.ResponseWriter, r *http.Request) error {
	var request holtapi.ImageRequest
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxImageRequest)).Decode(&request); err != nil {
		return apierrors.NewBadRequest(err.Error())
	}
	settings, err := cfg.ImageSettings(r.Context(), request)
	if err != nil {
		return apierrors.NewBadRequest(err.Error())
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(settings) // the server reports an incomplete answer
	return nil
}
