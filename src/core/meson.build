subdir('predict')
subdir('policy')
subdir('broker')
subdir('pipeline')
