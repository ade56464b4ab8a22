package project_test

import (
	"testing"

	"github.com/kvnode/kvnode/internal/dev/test/testsize"
)

func TestMain(m *testing.M) {
	testsize.ExitUnderRace()
	m.Run()
}
