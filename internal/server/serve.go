package server

import (
	"context"
	"math/rand/v2"

	"github.com/keelson-db/keelson/internal/config"
)

// StartError reports that a server could not start. The caller must show it, because it is not logged.
type StartError struct{ Err error }

// Error implements error.
func (e *StartError) Error() string { return e.Err.Error() }

// Unwrap returns the wrapped error.
func (e *StartError) Unwrap() error { return e.Err }

// hintRemoved is the advice for a removed member. An empty data directory alone is not enough: with the initial cluster
// state "new", the member would get the removed ID again.
const hintRemoved = "to bring this machine back as a new member, start it with an empty data directory and \"keelson join ADDRESS\", " +
	"or after \"member add\" with --initial-cluster-state existing; with the state new it would be the removed member again"

// Serve opens a server and runs it with Supervise.
func Serve(ctx context.Context, c *config.Config, env Env) error {
	s, err := Open(ctx, c, env)
	if err != nil {
		return &StartError{err}
	}
	return Supervise(ctx, s)
}

// Supervise runs a server until ctx is done or an error occurs. After errors that a new start overcomes, such as a fetched
// snapshot that has to be installed, it opens the server again.
func Supervise(ctx context.Context, s *Server) error {
	for {
		err := s.Run(ctx)
		if ctx.Err() != nil {
			return err
		}
		if err = s.backend.recover(ctx, err); err != nil {
			return err
		}
		env := s.env
		env.Seed, env.restarted = rand.Uint64(), true
		if s, err = Open(ctx, s.config, env); err != nil {
			return &StartError{err}
		}
	}
}
