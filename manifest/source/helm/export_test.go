package helm

import "time"

func (s *Source) SetMaxTime(limit time.Duration) { s.maxTime = limit }
