package server

import "math"

// deriveQuota sets the quota from the size of the state's volume if the configuration asks for that.
func (s *Server) deriveQuota() {
	c := s.config
	if !c.QuotaAuto {
		return
	}
	usage, err := s.env.plainFS.GetDiskUsage(s.data.dir().StateDir())
	if err != nil || usage.TotalBytes == 0 {
		s.log.Warn("the file system does not report its size, so --quota-backend-bytes=auto keeps the default quota: set a size instead",
			"quota", c.QuotaBackendBytes, "error", err)
		return
	}
	volume := int64(min(usage.TotalBytes, math.MaxInt64/2))
	c.QuotaBackendBytes = c.QuotaForVolume(volume)
	s.log.Info("derived the quota from the size of the volume", "quota", c.QuotaBackendBytes, "volume", volume)
}
