Sequel.migration do
  up do
    extension :pg_enum
    create_enum :format, %w[vinyl tape]
    create_table :artists do
      primary_key :id
      String :name, size: 60, null: false, unique: true
      column :genres, "text[]"
      jsonb :profile
      foreign_key :mentor_id, :artists
    end
    create_table :albums do
      primary_key :id, type: :Bignum
      foreign_key :artist_id, :artists, on_delete: :cascade
      String :title, text: true
      Integer :sold, default: 0
      column :format, :format
      daterange :recorded
      File :cover
      constraint(:sold_positive) { sold >= 0 }
      index %i[artist_id title], unique: true
      full_text_index :title
    end
  end

  down do
    extension :pg_enum
    drop_table :albums, :artists
    drop_enum :format
  end
end
