package clusterdir

// Name returns the server's name in its cluster.
func (s *Server) Name() string { return s.server.Name() }
