package diskspace

// LogRoom returns how much may be written to the volume of the raft log before it is Full (bytes). ok is false if the
// system does not report the free space.
func (g *Guard) LogRoom() (bytes int64, ok bool) {
	if g == nil {
		return 0, false
	}
	v := g.volumes[len(g.volumes)-1]
	total := v.total.Load()
	if v.exhausted.Load() { // a user's disk quota does not show in the free space
		return -total, total > 0
	}
	return v.free.Load() - FullBelow(total), total > 0
}
