package server

import "github.com/keelson-db/keelson/internal/service/maintenance"

// newPurger returns the job that carries out purges of history on this server.
func (s *Server) newPurger() *maintenance.Purger {
	o := maintenance.PurgerOptions{Machine: s.data.machine, Engine: s.data.engine, GC: s.jobs.revisionGC, Proposer: s.replica, Logger: s.log}
	if ms := s.cluster; ms != nil {
		o.Log, o.Readers = ms.data.log, append(o.Readers, ms.retention)
	}
	for _, a := range s.jobs.archivers {
		o.Readers = append(o.Readers, a)
	}
	o.Copies = func() ([]string, error) { return findCopies(s.env.FS, s.config) }
	return maintenance.NewPurger(o)
}
