# contrib/manual: ./dev manual
EXTRA_DIST += contrib/manual/build contrib/manual/manual.css contrib/manual/page.html
EXTRA_DIST += contrib/manual/search.html contrib/manual/search.js
# The part `lint` runs this test, as it needs cmark-gfm and mandoc.
EXTRA_DIST += tests/docs/html_links.py
