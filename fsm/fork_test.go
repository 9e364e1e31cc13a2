package fsm_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/holt-project/holt/fsm"
)

func TestAForkIsPrivateAndBounded(t *testing.T) {
	s := newStore()
	shared := apply(t, s, create(cm("n", "a", "1")))[0].Object
	encodings := 0
	encode := func() {
		if _, err := shared.Encoded(func(fsm.Value) ([]byte, error) {
			encodings++
			return nil, nil
		}); err != nil {
			t.Fatal(err)
		}
	}
	encode()
	digest := s.View().Digest()
	fork := fsm.Fork(s, 1, 1<<16)
	apply(t, fork, update(cm("n", "a", "2")), update(cm("n", "a", "3")), remove(cm("n", "a", "")))
	encode()
	if s.View().Digest() != digest || encodings != 1 {
		t.Errorf("the fork changed its origin: %s, %d encodings", s.View().Digest(), encodings)
	}
	apply(t, s, create(cm("n", "b", "1")))
	if r := apply(t, fork, create(cm("n", "large", strings.Repeat("x", 1<<17)))); !errors.Is(r[0].Err, fsm.ErrFull) || fork.View().Len() != 0 {
		t.Errorf("%v, %d objects", r[0].Err, fork.View().Len())
	}
}
