package engine

func hasNoSubject() {} // breach: this file has no row
