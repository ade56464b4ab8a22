package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestListHasWhatAProgramCanUse(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "go.mod"), []byte("module example.com/shop\ngo 1.24\n"), 0o600))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "shop.go"), []byte(`package shop

const Limit int = 3

type Cart = cart

type cart struct {
	owner
	Lines []string
	total int
}

type owner struct{ Name string }

func (*cart) Add(name string, counts ...int) (ok bool) { return true }

type Store interface{ Open() error }
`), 0o600))
	names, err := publicNames(t.Context(), dir, ".")
	require.NoError(t, err)
	require.Equal(t, []string{
		"shop.Cart type struct",
		"shop.Cart.Add func(string, []int...) (bool)",
		"shop.Cart.Lines []string",
		"shop.Cart.Name string",
		"shop.Limit int",
		"shop.Store type interface{Open}",
		"shop.Store.Open func() (error)",
	}, names)
}
