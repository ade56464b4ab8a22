package rest

// BorrowAfter tells tests how many requests it takes until a connection is borrowed.
const BorrowAfter = borrowAfter

// NumLoans counts the borrowed connections.
func (s *Server) NumLoans() int {
	s.loans.mu.Lock()
	defer s.loans.mu.Unlock()
	return len(s.loans.open)
}

// StopLending leaves all requests to net/http.
func (s *Server) StopLending() { s.loans.end() }
