package diskspace

// LogSurplus returns how much may be written to the volume of the raft log before it is Short (bytes). ok is false if the
// system does not report the free space.
func (g *Guard) LogSurplus() (bytes int64, ok bool) {
	if g == nil {
		return 0, false
	}
	v := g.volumes[len(g.volumes)-1]
	total := v.total.Load()
	return v.free.Load() - ShortBelow(total), total > 0
}
