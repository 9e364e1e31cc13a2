package proxy

import (
	"context"
	"slices"
)

// resolve answers a DNS query. A query above the limit is dropped, and its client asks again.
func (u *udpRelay) resolve(key sessionKey, query []byte) {
	i := len(u.answers)
	if answer, ok := u.cfg.DNS.AnswerNow(u.texts[i][:0], query); ok {
		if len(answer) > 0 {
			u.texts[i], u.answers = answer, append(u.answers, u.envelopes[i].reply(key, answer))
		}
		return
	}
	u.resolveSlowly(handedQuery{key.client, key.to, slices.Clone(query)})
}

func (u *udpRelay) resolveSlowly(q handedQuery) {
	u.queries.start(func(ctx context.Context) {
		switch answer := u.cfg.DNS.ServeDatagram(ctx, q.Message); {
		case ctx.Err() != nil:
			u.mu.Lock()
			defer u.mu.Unlock()
			u.unanswered = append(u.unanswered, q)
		case answer != nil:
			u.socket.send(new(envelope).reply(sessionKey{q.From, q.To}, answer))
		}
	})
}
