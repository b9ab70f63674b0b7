web_files_c = custom_target('web_files',
  input: files('index.html', 'icon.svg', 'style.css', 'api.js', 'app.js', 'charts.js', 'detail.js', 'dom.js', 'fairness.js', 'format.js',
    'jobs.js', 'summary.js', 'table.js', 'vendor/uplot/LICENSE', 'vendor/uplot/uPlot.esm.js', 'vendor/uplot/uPlot.min.css'),
  output: 'web_files.c',
  command: [find_program('python3'), files('embed.py'), '@OUTPUT@', meson.current_source_dir(), '@INPUT@'])
