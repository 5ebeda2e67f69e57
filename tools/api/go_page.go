// This program prints the body of the Go module's API reference. tools/generate runs it in sdk/go.
package main

import (
	"fmt"
	"go/ast"
	"go/doc"
	"go/doc/comment"
	"go/parser"
	"go/printer"
	"go/token"
	"log"
	"path"
	"path/filepath"
	"strings"
)

// A section describes one package.
type section struct {
	*doc.Package
	positions *token.FileSet
	// headings has the names of the types, functions and methods, such as "Step.Handle".
	headings map[string]bool
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func read(folder string) *section {
	s := &section{positions: token.NewFileSet(), headings: map[string]bool{}}
	var files []*ast.File
	for _, name := range must(filepath.Glob(folder + "/*.go")) {
		if !strings.HasSuffix(name, "_test.go") {
			file := must(parser.ParseFile(s.positions, name, nil, parser.ParseComments))
			files = append(files, file)
		}
	}
	s.Package = must(doc.NewFromFiles(s.positions, files, path.Join("stepd.invalid/stepd", folder)))
	for _, function := range s.Funcs {
		s.headings[function.Name] = true
	}
	for _, kind := range s.Types {
		s.headings[kind.Name] = true
		for _, function := range kind.Funcs {
			s.headings[function.Name] = true
		}
		for _, method := range kind.Methods {
			s.headings[kind.Name+"."+method.Name] = true
		}
	}
	return s
}

// target returns the anchor of a name in this package. A field leads to its type.
func (s *section) target(link *comment.DocLink) string {
	for _, name := range []string{strings.TrimPrefix(link.Recv+"."+link.Name, "."), link.Recv} {
		if link.ImportPath == "" && s.headings[name] {
			return "#" + strings.ToLower(strings.ReplaceAll(name, ".", ""))
		}
	}
	return ""
}

func (s *section) printText(text string) {
	reader := s.Parser()
	// The releases of Go differ in whether they know fields.
	reader.LookupSym = func(_, name string) bool { return token.IsExported(name) }
	writer := comment.Printer{DocLinkURL: s.target, HeadingID: func(*comment.Heading) string { return "" }}
	fmt.Printf("%s\n", writer.Markdown(reader.Parse(text)))
}

func (s *section) printEntry(heading string, declaration ast.Node, text string) {
	if heading != "" {
		fmt.Printf("%s\n\n", heading)
	}
	var code strings.Builder
	layout := printer.Config{Mode: printer.UseSpaces, Tabwidth: 4}
	must(0, layout.Fprint(&code, s.positions, declaration))
	fmt.Printf("```go\n%s\n```\n\n", &code)
	if text != "" {
		s.printText(text)
	}
}

func (s *section) printValues(values []*doc.Value) {
	for _, value := range values {
		s.printEntry("", value.Decl, value.Doc)
	}
}

func (s *section) printFunctions(prefix string, functions []*doc.Func) {
	for _, function := range functions {
		s.printEntry(prefix+function.Name+"`", function.Decl, function.Doc)
	}
}

func main() {
	for _, folder := range []string{".", "stepdtest", "stepdpgx"} {
		s := read(folder)
		fmt.Printf("## Package `%s`\n\n", s.ImportPath)
		s.printText(s.Doc)
		s.printValues(append(s.Consts, s.Vars...))
		s.printFunctions("### `", s.Funcs)
		for _, kind := range s.Types {
			s.printEntry("### `"+kind.Name+"`", kind.Decl, kind.Doc)
			s.printValues(append(kind.Consts, kind.Vars...))
			s.printFunctions("#### `", kind.Funcs)
			s.printFunctions("#### `"+kind.Name+".", kind.Methods)
		}
	}
}
