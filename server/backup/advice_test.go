package backup

import (
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestAMissingKeyComesWithANextStep(t *testing.T) {
	w := httptest.NewRecorder()
	handlerErrors.Write(w, fmt.Errorf("%w: 3f9a", ErrSealed))
	if !strings.Contains(w.Body.String(), "3f9a: pass --keyring") {
		t.Error(w.Body)
	}
}
