package auth

import "context"

type consoleKey struct{}

type consoleResult struct {
	user User
	err  error
}

// FromConsole marks a request that the console's port has authenticated, or rejected with err. Its user is never Trusted.
func FromConsole(ctx context.Context, user User, err error) context.Context {
	user.Trusted = false
	return context.WithValue(ctx, consoleKey{}, consoleResult{user, err})
}

// IsFromConsole reports whether the request has come through the console's port of this server.
func IsFromConsole(ctx context.Context) bool { return ctx.Value(consoleKey{}) != nil }
